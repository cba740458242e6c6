//! A document as a client receives it. Attachments are only referred to, so that the node can stream them.

use std::collections::BTreeSet;

use banyan_core::limits::HISTORY_REVS;
use banyan_core::sync::{Attachment, Content, Leaf, Rev, RevTree};
use serde_json::json;

use crate::{digest_of, mapping};

/// Revisions of each branch that every client is taken to keep.
const SURE_HISTORY: usize = 16;

/// A part of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// This text.
    Text(String),
    /// The bytes of the attachment in base64.
    Base64(Attachment),
    /// The bytes of the attachment.
    Bytes(Attachment),
}

/// Consecutive parts of a response.
#[derive(Debug, Clone, Default)]
pub struct Parts {
    parts: Vec<Part>,
    bytes: usize,
}

impl Parts {
    /// Appends text.
    pub fn text(&mut self, text: impl AsRef<str>) {
        let text = text.as_ref();
        self.bytes += text.len();
        match self.parts.last_mut() {
            Some(Part::Text(last)) => last.push_str(text),
            _ => self.parts.push(Part::Text(text.to_owned())),
        }
    }

    /// Size of the text, bytes.
    #[must_use]
    pub const fn text_bytes(&self) -> usize {
        self.bytes
    }
}

impl IntoIterator for Parts {
    type Item = Part;
    type IntoIter = std::vec::IntoIter<Part>;

    fn into_iter(self) -> Self::IntoIter {
        self.parts.into_iter()
    }
}

/// The optional members that a client requests, by the names of their parameters.
#[derive(Debug, Clone, Default)]
pub struct Shown {
    /// `_revisions`.
    pub revs: bool,
    /// `_revs_info`.
    pub revs_info: bool,
    /// `_conflicts`.
    pub conflicts: bool,
    /// `_deleted_conflicts`.
    pub deleted_conflicts: bool,
    /// The data of attachments instead of stubs.
    pub attachments: bool,
    /// Revisions that the client has: their attachments remain stubs.
    pub atts_since: Vec<Rev>,
    /// `_revisions` ends where it meets the history of one of them. Not in CouchDB.
    pub short_revs: bool,
}

/// One leaf of a document.
#[derive(Debug, Clone, Copy)]
pub struct Outgoing<'a> {
    /// The id of the document.
    pub id: &'a str,
    /// Its revisions.
    pub tree: &'a RevTree,
    /// The leaf.
    pub leaf: Leaf<'a>,
    /// Its content.
    pub content: &'a Content,
    /// The optional members.
    pub shown: &'a Shown,
}

impl Outgoing<'_> {
    /// Appends the document as JSON.
    pub fn json(&self, out: &mut Parts) {
        self.object(out, |attachment, out| {
            out.text(r#""data":""#);
            out.parts.push(Part::Base64(attachment.clone()));
            out.text("\"");
        });
    }

    /// Appends headers and body of a part of a `multipart/mixed` response. With the data of attachments it is multipart itself.
    pub fn mime_part(&self, boundary: &str, out: &mut Parts) {
        let mut following = self.content.attachments.iter().filter(self.includes_data()).peekable();
        let is_related = following.peek().is_some();
        if is_related {
            out.text(format!(
                "Content-Type: multipart/related; boundary=\"{boundary}\"\r\n\r\n--{boundary}\r\n"
            ));
        }
        out.text("Content-Type: application/json\r\n\r\n");
        self.object(out, |attachment, out| {
            out.text(format!(r#""length":{},"follows":true"#, attachment.length));
        });
        for attachment in following {
            let (name, kind, length) = (json!(attachment.name), &attachment.content_type, attachment.length);
            out.text(format!(
                "\r\n--{boundary}\r\nContent-Disposition: attachment; filename={name}\r\n"
            ));
            out.text(format!("Content-Type: {kind}\r\nContent-Length: {length}\r\n\r\n"));
            out.parts.push(Part::Bytes(attachment.clone()));
        }
        if is_related {
            out.text(format!("\r\n--{boundary}--"));
        }
    }

    fn object(&self, out: &mut Parts, write_data: impl Fn(&Attachment, &mut Parts)) {
        out.text(format!(r#"{{"_id":{},"_rev":"{}""#, json!(self.id), self.leaf.rev));
        let members = mapping::members_of(self.content);
        if let Some(inner) = members.get(1..members.len() - 1).filter(|inner| !inner.is_empty()) {
            out.text(",");
            // Line breaks can occur only between tokens, and feeds need one line per document.
            out.text(inner.replace(['\n', '\r'], " "));
        }
        if !self.leaf.is_live {
            out.text(r#","_deleted":true"#);
        }
        self.revs(out);
        let includes_data = self.includes_data();
        for (index, attachment) in self.content.attachments.iter().enumerate() {
            out.text(if index == 0 { r#","_attachments":{"# } else { "," });
            let (name, kind) = (json!(attachment.name), json!(attachment.content_type));
            let (revpos, digest) = (attachment.revpos, digest_of(attachment));
            out.text(format!(
                r#"{name}:{{"content_type":{kind},"revpos":{revpos},"digest":"{digest}","#
            ));
            match includes_data(&attachment) {
                true => write_data(attachment, out),
                false => out.text(format!(r#""length":{},"stub":true"#, attachment.length)),
            }
            out.text("}");
        }
        out.text(if self.content.attachments.is_empty() { "}" } else { "}}" });
    }

    fn revs(&self, out: &mut Parts) {
        let Self { tree, leaf, shown, .. } = *self;
        let path = || tree.path(leaf.rev).take(HISTORY_REVS);
        if shown.revs {
            let ids: serde_json::Value = path()
                .take(self.history_length())
                .map(|rev| rev.id.to_string())
                .collect();
            out.text(format!(
                r#","_revisions":{{"start":{},"ids":{ids}}}"#,
                leaf.rev.generation
            ));
        }
        if shown.revs_info {
            let statuses = [if leaf.is_live { "available" } else { "deleted" }];
            let statuses = path().zip(statuses.into_iter().chain(std::iter::repeat("missing")));
            let infos = statuses.map(|(rev, status)| json!({"rev": rev.to_string(), "status": status}));
            out.text(format!(r#","_revs_info":{}"#, infos.collect::<serde_json::Value>()));
        }
        for (name, is_shown, is_live) in [
            ("_conflicts", shown.conflicts, true),
            ("_deleted_conflicts", shown.deleted_conflicts, false),
        ] {
            let others = tree
                .leaves()
                .filter(|other| is_shown && other.is_live == is_live && *other != leaf);
            let revs: Vec<_> = others.map(|other| other.rev.to_string()).collect();
            if !revs.is_empty() {
                out.text(format!(r#","{name}":{}"#, json!(revs)));
            }
        }
    }

    fn history_length(&self) -> usize {
        let mut known = BTreeSet::new();
        for rev in self.shown.atts_since.iter().filter(|_| self.shown.short_revs) {
            // The client may have cut the older part.
            known.extend(self.tree.path(rev).take(SURE_HISTORY));
        }
        let mut path = self.tree.path(self.leaf.rev).take_while(|_| !known.is_empty());
        path.position(|rev| known.contains(rev))
            .map_or(usize::MAX, |index| index + 1)
    }

    /// Returns a test of whether the client gets the data of an attachment.
    fn includes_data(&self) -> impl Fn(&&Attachment) -> bool {
        let since = &self.shown.atts_since;
        let mut path = self.tree.path(self.leaf.rev).take_while(|_| !since.is_empty());
        let known = path.find(|rev| since.contains(rev)).map(|rev| rev.generation);
        move |attachment| self.shown.attachments && Some(attachment.revpos) > known
    }
}
