//! Finds the manifests in directories and in Git, and the files that only look like manifests.

mod checkout;
pub(crate) mod files;
pub(crate) mod git;
mod git_errors;
pub(crate) mod helm;
pub(crate) mod kustomize;
