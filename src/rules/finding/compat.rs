//! The released methods of [`Report`], as adapters. Each takes problem and fix as one text.

use std::fmt::{Debug, Display};

use super::identity::ViolationKey;
use super::{
    Cause, Finding, FindingDraft, Report, duplicate, fingerprint, forbidden, invalid,
    invalid_number, required, unsupported,
};
use crate::text::phrase::{bare, plain};

#[deprecated = "only the rules of the catalogue write to a report"]
impl Report {
    fn add_text(&mut self, draft: FindingDraft, detail: impl Display) -> &mut Self {
        self.add(draft.fix(plain(detail)));
        self
    }

    fn change_last(&mut self, change: impl FnOnce(&mut Finding)) -> &mut Self {
        if let Some(last) = self.found.all.last_mut() {
            change(last);
        }
        self
    }

    /// Marks the last violation as being about a second field too.
    pub fn about(&mut self, field: &'static str) -> &mut Self {
        self.change_last(|last| last.related = Some(field))
    }

    /// Adds a second value, which the last violation depends on.
    pub fn with(&mut self, value: impl Display) -> &mut Self {
        self.change_last(|last| last.identity.add(value))
    }

    /// Gives the last violation, which is about two values, the same identity in either order.
    pub fn between(&mut self, one: &str, other: &str) -> &mut Self {
        self.change_last(|last| last.identity.set_pair(one, other))
    }

    /// Gives the last violation the same identity at whichever field of a relation it is reported.
    /// `value` combines the values of all these fields.
    pub fn same_at(&mut self, place: &'static str, value: String) -> &mut Self {
        self.change_last(|last| last.identity = ViolationKey::at_place(place, value))
    }

    /// Reports an invalid value.
    pub fn invalid(&mut self, field: impl Display, value: &str, detail: impl Display) -> &mut Self {
        self.add_text(invalid(field, value), detail)
    }

    /// Reports an invalid number.
    pub fn invalid_number(
        &mut self,
        field: impl Display,
        value: i64,
        detail: impl Display,
    ) -> &mut Self {
        self.add_text(invalid_number(field, value), detail)
    }

    /// Reports a missing value.
    pub fn required(&mut self, field: impl Display, detail: impl Display) -> &mut Self {
        self.add_text(required(field), detail)
    }

    /// Reports a duplicate value.
    pub fn duplicate(
        &mut self,
        field: impl Display,
        value: &str,
        detail: impl Display,
    ) -> &mut Self {
        self.add_text(duplicate(field, value), detail)
    }

    /// Reports a duplicate number.
    pub fn duplicate_number(
        &mut self,
        field: impl Display,
        number: &str,
        detail: impl Display,
    ) -> &mut Self {
        self.add_text(FindingDraft::new(Cause::Duplicate, field, bare(number), number), detail)
    }

    /// Reports a value that isn't supported.
    pub fn not_supported(
        &mut self,
        field: impl Display,
        value: &str,
        detail: impl Display,
    ) -> &mut Self {
        self.add_text(unsupported(field, value), detail)
    }

    /// Reports a change or a deletion that isn't allowed.
    pub fn forbidden(&mut self, field: impl Display, detail: impl Display) -> &mut Self {
        self.add_text(forbidden(field), detail)
    }

    /// Reports a list that is too long. `value` is the list, which ratcheting compares.
    pub fn too_many(
        &mut self,
        field: impl Display,
        have: usize,
        most: usize,
        value: &dyn Debug,
    ) -> &mut Self {
        let excess = have.saturating_sub(most);
        let draft = FindingDraft::new(Cause::TooMany, field, plain(have), fingerprint(value));
        self.add_text(
            draft,
            format_args!("must have at most {most} entries; remove {excess} of them"),
        )
    }

    /// Reports a value whose JSON type isn't that of its field.
    pub fn type_invalid(
        &mut self,
        field: impl Display,
        shown: &str,
        detail: impl Display,
    ) -> &mut Self {
        self.add_text(FindingDraft::new(Cause::TypeInvalid, field, bare(shown), shown), detail)
    }
}
