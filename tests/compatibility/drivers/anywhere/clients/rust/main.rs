//! Smoke test with the official Rust driver: commits a transaction and observes it on a change
//! stream.

use mongodb::Client;
use mongodb::bson::{Document, doc};

#[tokio::main]
async fn main() -> mongodb::error::Result<()> {
    let uri = std::env::args().nth(1).unwrap_or_default();
    let client = Client::with_uri_str(uri).await?;
    let things = client.database("anywhere").collection::<Document>("things");
    things.insert_one(doc! { "_id": "first" }).await?;
    let mut stream = things.watch().await?;
    let mut session = client.start_session().await?;
    session.start_transaction().await?;
    things.insert_one(doc! { "_id": "second" }).session(&mut session).await?;
    session.commit_transaction().await?;
    let event = loop {
        if let Some(event) = stream.next_if_any().await? {
            break event;
        }
    };
    let key = event.document_key.unwrap_or_default();
    println!("{}", key.get_str("_id").unwrap_or_default());
    Ok(())
}
