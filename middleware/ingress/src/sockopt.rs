//! Raw `setsockopt` and `getsockopt`, for the socket options that rustix does not have.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd};

use libc::{c_int, socklen_t};

/// A C type of integers only, so that any bytes are a value.
pub trait AnyBitPattern {}
impl AnyBitPattern for [u32; 16] {}
impl AnyBitPattern for libc::ucred {}
impl AnyBitPattern for libc::xdp_mmap_offsets {}
impl AnyBitPattern for libc::xdp_options {}
impl AnyBitPattern for libc::xdp_statistics {}

/// Sets an option. `T` must be the C type that the kernel expects for it.
pub fn set<T>(fd: impl AsFd, level: c_int, option: c_int, value: &T) -> io::Result<()> {
    let fd = fd.as_fd().as_raw_fd();
    let size = size_of::<T>() as socklen_t;
    // SAFETY: the kernel reads `size` bytes at `value`, which is a plain C struct or number.
    let result = unsafe { libc::setsockopt(fd, level, option, (&raw const *value).cast(), size) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Reads an option. Any part of `T` that the kernel does not fill stays zero.
pub fn get<T: AnyBitPattern>(fd: impl AsFd, level: c_int, option: c_int) -> io::Result<T> {
    let mut value = MaybeUninit::<T>::zeroed();
    let fd = fd.as_fd().as_raw_fd();
    let mut size = size_of::<T>() as socklen_t;

    // SAFETY: `value` has `size` bytes, and the kernel writes at most as many.
    if unsafe { libc::getsockopt(fd, level, option, value.as_mut_ptr().cast(), &mut size) } != 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: any bytes are a `T`, zeros included.
    Ok(unsafe { value.assume_init() })
}
