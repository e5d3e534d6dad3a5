//! Lists objects, page by page. A store may send many empty pages, such as after many deletions.

use std::collections::HashSet;

use futures_util::TryStreamExt as _;
use hyper::StatusCode;
use object_store::ObjectMeta;
use object_store::list::PaginatedListOptions;
use object_store::path::Path as ObjectPath;

use super::error::Cause;
use super::prefix::join;
use super::{Listed, SILENCE, Store, StoreError, within};
use crate::backup::object::Object;

impl Store {
    /// Lists the objects of a directory whose names come after `name`.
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

        let mut seen = HashSet::new();
        if let Some(encoded) = &self.prefix.encoded {
            let add = |name: &str, size| {
                self.prefix.encoded_names().insert(name.to_owned());
                seen.insert(name.to_owned());
                visit(name, size);
            };
            match self.visit_place(encoded, directory, after, add).await {
                // A bucket policy may allow only the prefix as it is written.
                Err(cause) if cause.status() == Some(StatusCode::FORBIDDEN) && seen.is_empty() => {}
                listed => listed.map_err(failed())?,
            }
        }

        let add = |name: &str, size| {
            if !seen.contains(name) {
                visit(name, size);
            }
        };
        self.visit_place(&self.prefix.written, directory, after, add).await.map_err(failed())
    }

    async fn visit_place(
        &self,
        place: &ObjectPath,
        directory: &str,
        after: Option<&str>,
        mut visit: impl FnMut(&str, u64),
    ) -> Result<(), Cause> {
        let directory = join(place, directory);
        let offset = after.filter(|name| !name.is_empty()).map(|name| join(place, name));
        let mut add = |object: ObjectMeta| {
            if let Some(name) = object.location.as_ref().strip_prefix(place.as_ref())
                && offset.as_ref().is_none_or(|offset| object.location > *offset)
            {
                visit(name.trim_start_matches('/'), object.size);
            }
        };

        let Some(pages) = &self.pages else {
            let offset = offset.clone().unwrap_or_default();
            let mut found = self.objects.list_with_offset(Some(&directory), &offset);
            while let Some(object) = within(SILENCE, found.try_next()).await? {
                add(object);
            }
            return Ok(());
        };

        let directory = format!("{directory}/");
        let offset =
            if pages.takes_offset { offset.as_ref().map(ToString::to_string) } else { None };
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
