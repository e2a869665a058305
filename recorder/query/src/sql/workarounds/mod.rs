//! Corrections of wrong results in DataFusion, one module for each.
//!
//! `tests/all/workarounds` runs each fault on plain DataFusion. Such a test fails once a new version has the right result, and the
//! module that it names can then be deleted.
