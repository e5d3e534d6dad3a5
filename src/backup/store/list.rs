//! Lists objects, page by page. A store may send many empty pages, such as after many deletions.

use std::collections::HashSet;

use futures_util::TryStreamExt as _;
use hyper::StatusCode;
use object_store::ObjectMeta;
use object_store::list::PaginatedListOptions;
use object_store::path::Path as ObjectPath;

use super::error::Cause;
use super::prefix::join;
use super::{Listed, Pages, SILENCE, Store, StoreError, within};
use crate::backup::object::Object;

impl Store {
    /// Lists the objects of a directory whose names come after `name`, or all of them if `name` is
    /// empty. Skips names that [`Object::parse`] doesn't know.
    pub(crate) async fn list_after(
        &self,
        directory: &str,
        name: &str,
    ) -> Result<Vec<Listed>, StoreError> {
        let mut found = Vec::new();
        let add = |name: &str, size| {
            found.extend(Object::parse(name).map(|object| Listed { object, size }));
        };
        self.visit(directory, Some(name), add).await?;
        Ok(found)
    }

    /// Calls `visit` with the name and the size of each object in a directory. With `after`, skips
    /// the objects up to that name.
    pub(in crate::backup) async fn visit(
        &self,
        directory: &str,
        after: Option<&str>,
        mut visit: impl FnMut(&str, u64),
    ) -> Result<(), StoreError> {
        self.must_exist()?;
        let failed = || self.failed("list", "its objects");

        // Releases up to 0.7.0 percent-encoded the prefix. Both forms of the prefix are listed, and
        // a name that is below both is visited once.
        let mut seen = HashSet::new();
        if let Some(encoded) = &self.prefix.encoded {
            let add = |name: &str, size| {
                self.prefix.encoded_names().insert(name.to_owned());
                seen.insert(name.to_owned());
                visit(name, size);
            };
            match self.visit_below(encoded, directory, after, add).await {
                // A bucket policy may allow only the literal prefix. A 403 is ignored then, unless
                // it interrupts a listing that has already found objects.
                Err(cause) if cause.status() == Some(StatusCode::FORBIDDEN) && seen.is_empty() => {}
                listed => listed.map_err(failed())?,
            }
        }

        let add = |name: &str, size| {
            if !seen.contains(name) {
                visit(name, size);
            }
        };
        self.visit_below(&self.prefix.literal, directory, after, add).await.map_err(failed())
    }

    /// Does what [`Self::visit`] does, below one form of the prefix.
    async fn visit_below(
        &self,
        prefix: &ObjectPath,
        directory: &str,
        after: Option<&str>,
        mut visit: impl FnMut(&str, u64),
    ) -> Result<(), Cause> {
        let directory = join(prefix, directory);
        let offset = after.filter(|name| !name.is_empty()).map(|name| join(prefix, name));
        // Not every store can begin a listing at the offset, so the offset is checked here too.
        let mut add = |object: ObjectMeta| {
            if let Some(name) = object.location.as_ref().strip_prefix(prefix.as_ref())
                && offset.as_ref().is_none_or(|offset| object.location > *offset)
            {
                visit(name.trim_start_matches('/'), object.size);
            }
        };

        if let Some(pages) = &self.pages {
            return self.visit_pages(pages, &directory, offset.as_ref(), add).await;
        }

        // A store in the file system has no pages.
        let start = offset.clone().unwrap_or_default();
        let mut found = self.objects.list_with_offset(Some(&directory), &start);
        while let Some(object) = within(SILENCE, found.try_next()).await? {
            add(object);
        }
        Ok(())
    }

    /// Requests one page after the other, and calls `add` with each object.
    async fn visit_pages(
        &self,
        pages: &Pages,
        directory: &ObjectPath,
        offset: Option<&ObjectPath>,
        mut add: impl FnMut(ObjectMeta),
    ) -> Result<(), Cause> {
        let directory = format!("{directory}/");
        let offset = if pages.takes_offset { offset.map(ToString::to_string) } else { None };
        let mut options = PaginatedListOptions { offset, ..PaginatedListOptions::default() };
        loop {
            let request = || pages.client.list_paginated(Some(&directory), options.clone());
            let page = self.patiently(self.patience, request).await?;
            page.result.objects.into_iter().for_each(&mut add);

            let Some(token) = page.page_token.filter(|token| !token.is_empty()) else {
                return Ok(());
            };
            if options.page_token.as_ref() == Some(&token) {
                return Err(Cause::Other("it sends the same page again and again".to_owned()));
            }
            options.page_token = Some(token);
        }
    }
}
