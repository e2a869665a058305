//! The linear algebra of the regressions. A matrix is a slice that holds one row after another.

/// The compiler may not reorder a sum of floats, so it needs independent sums to vectorise one.
const LANES: usize = 8;

/// The dot product of two slices of the same length.
pub(crate) fn dot(left: &[f64], right: &[f64]) -> f64 {
    let (left_chunks, left_rest) = left.as_chunks::<LANES>();
    let (right_chunks, right_rest) = right.as_chunks::<LANES>();

    let mut sums = [0.0; LANES];
    for (left, right) in left_chunks.iter().zip(right_chunks) {
        for ((sum, a), b) in sums.iter_mut().zip(left).zip(right) {
            *sum += a * b;
        }
    }
    let rest: f64 = left_rest.iter().zip(right_rest).map(|(a, b)| a * b).sum();
    sums.iter().sum::<f64>() + rest
}

/// Replaces the lower triangle of a square matrix with its Cholesky factor. `None` if the matrix is
/// not positive definite.
pub(crate) fn cholesky_factor(matrix: &mut [f64], size: usize) -> Option<()> {
    for row in 0..size {
        let (finished, current) = matrix.split_at_mut(row * size);
        for column in 0..row {
            let earlier = &finished[column * size..];
            let explained = dot(&current[..column], &earlier[..column]);
            current[column] = (current[column] - explained) / earlier[column];
        }

        let pivot = current[row] - dot(&current[..row], &current[..row]);
        if pivot.is_nan() || pivot <= 0.0 {
            return None;
        }
        current[row] = pivot.sqrt();
    }
    Some(())
}

/// Solves `A x = vector`, given the Cholesky factor of `A`. The solution replaces `vector`.
pub(crate) fn cholesky_solve(factor: &[f64], vector: &mut [f64]) {
    let size = vector.len();

    // Substitute forwards through the factor.
    for row in 0..size {
        let known = dot(&factor[row * size..row * size + row], &vector[..row]);
        vector[row] = (vector[row] - known) / factor[row * size + row];
    }

    // Substitute backwards through its transpose.
    for row in (0..size).rev() {
        let known: f64 =
            (row + 1..size).map(|later| factor[later * size + row] * vector[later]).sum();
        vector[row] = (vector[row] - known) / factor[row * size + row];
    }
}
