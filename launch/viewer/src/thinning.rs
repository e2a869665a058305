//! Skips large samples of a topic, so that a browser gets a bounded amount of data.

use crate::robot::VideoFrame;

/// Decides which large samples of one topic and robot are shown.
pub struct Thinning {
    /// The time from which the next sample is shown.
    next_due: i64,
    /// Whether the last key frame of a video was skipped.
    skips_video: bool,
}

impl Default for Thinning {
    fn default() -> Self {
        Self { next_due: i64::MIN, skips_video: false }
    }
}

impl Thinning {
    /// Decides whether a sample is shown. If so, it delays the next one by `pause` ns.
    ///
    /// A video cannot be decoded past a missing frame, so it is shown or skipped from one key frame
    /// to the next.
    pub fn admit(&mut self, time: i64, pause: i64, frame: Option<VideoFrame>) -> bool {
        if frame == Some(VideoFrame::Delta) {
            if !self.skips_video {
                self.next_due = self.next_due.saturating_add(pause);
            }
            return !self.skips_video;
        }

        let is_due = time >= self.next_due;
        if is_due {
            self.next_due = time.saturating_add(pause);
        }
        self.skips_video = !is_due;
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The times that are shown of twelve samples, if a third of them fit.
    fn shown(frame_at: fn(i64) -> Option<VideoFrame>) -> Vec<i64> {
        let mut thinning = Thinning::default();
        (0..12).filter(|time| thinning.admit(*time, 3, frame_at(*time))).collect()
    }

    #[test]
    fn images_are_skipped_singly_and_videos_up_to_a_key_frame() {
        assert_eq!(shown(|_| None), [0, 3, 6, 9]);
        let video = |time| Some(if time % 3 == 0 { VideoFrame::Key } else { VideoFrame::Delta });
        assert_eq!(shown(video), [0, 1, 2, 9, 10, 11]);
    }
}
