//! The `filemd5` command: computes the MD5 hash of a GridFS file.

use super::batch::each;
use super::preparation::prepare_pipeline;
use md5::{Digest, Md5};
use quire_bson::{DocBuf, RawDoc, RawValue, as_exact_i64, doc, hex_text};
use quire_errors::{CommandError, Result};
use quire_request::command::{
    AccessRequest, Audit, Authorization, DataUse, PrivilegeAction, ReadLevels, RequiredPrivileges,
    Resource,
};
use quire_request::namespaces::namespace;
use quire_request::reply::Reply;
use quire_server_state::{Command, Context, Handler, views};

pub const COMMAND: Command = Command::new(
    "filemd5",
    "Returns the MD5 hash of a GridFS file",
    Authorization::ByRequest(Resource::Named, &[PrivilegeAction::Find], required_privileges),
    Audit::None,
    DataUse::Reads(ReadLevels::AllButSnapshot),
    Handler::Async(|context| Box::pin(run(context))),
);

/// The option that names the GridFS bucket, and its default.
const ROOT: (&str, &str) = ("root", "fs");

fn required_privileges(
    request: &AccessRequest<'_>,
    privileges: &mut RequiredPrivileges,
) -> Result<()> {
    let root = request.body().get(ROOT.0).and_then(RawValue::as_str).unwrap_or(ROOT.1);
    privileges.add(request.collection(&format!("{root}.chunks")), &[PrivilegeAction::Find]);
    Ok(())
}

async fn run(context: &Context<'_>) -> Result<Reply> {
    let mut arguments = context.arguments()?;
    let root = arguments.optional_str(ROOT.0)?.unwrap_or(ROOT.1);
    let chunks = namespace(context.database(), &format!("{root}.chunks"))?;
    let resolved = views::resolve(context, chunks)?;
    let constants = context.constants(None, resolved.order(None)?)?;
    let of_file = doc! { "$match": { "files_id": { "$eq": context.target().to_bson() } } };
    let stages = doc! { "stages": [of_file, { "$sort": { "n": 1 } }] };
    let stages = DocBuf::from(&stages);
    let stages =
        stages.as_raw().get("stages").and_then(RawValue::as_array).unwrap_or(RawDoc::EMPTY);
    let mut prepared = prepare_pipeline(context, &resolved, stages, None, &constants)?;
    let (mut digest, mut count) = (Md5::new(), 0_i64);
    each(context, &mut prepared.query, |chunk| {
        let number = chunk.get("n").and_then(as_exact_i64);
        let Some(RawValue::Binary { bytes, .. }) =
            chunk.get("data").filter(|_| number == Some(count))
        else {
            return Err(CommandError::location(
                10040,
                format!("chunk {count} of the file is missing"),
            ));
        };
        digest.update(bytes);
        count += 1;
        Ok(())
    })
    .await?;
    let digest = hex_text(&digest.finalize());
    Ok(Reply::with(|reply| {
        reply.append_i32("numChunks", i32::try_from(count).unwrap_or(i32::MAX));
        reply.append_str("md5", &digest);
    }))
}

#[cfg(test)]
mod tests {
    use quire_bson::{Binary, BinarySubtype, Document, doc};
    use quire_in_process::Rig;

    fn chunk(file: i32, n: i32, bytes: &[u8]) -> Document {
        let data = Binary { subtype: BinarySubtype::Generic, bytes: bytes.to_vec() };
        doc! {"files_id": file, "n": n, "data": data}
    }

    #[test]
    fn hashes_chunks_in_order() {
        let rig = Rig::new();
        let chunks =
            [chunk(1, 1, b"lo"), chunk(2, 0, b"other"), chunk(1, 0, b"hel"), chunk(3, 1, b"x")];
        rig.ok("db", doc! {"insert": "fs.chunks", "documents": chunks.to_vec()});
        let reply = rig.ok("db", doc! {"filemd5": 1, "root": "fs"});
        assert_eq!(
            reply.get_str("md5").unwrap(),
            "5d41402abc4b2a76b9719d911017c592",
            "expected the MD5 of 'hello'"
        );
        assert_eq!(reply.get_i32("numChunks").unwrap(), 2);
        let nothing = rig.ok("db", doc! {"filemd5": 9});
        assert_eq!(nothing.get_str("md5").unwrap(), "d41d8cd98f00b204e9800998ecf8427e");
        assert_eq!(rig.rejected("db", doc! {"filemd5": 3}).0, 10040);
    }
}
