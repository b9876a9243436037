//! The `$out` stage: replaces a collection with the pipeline's output.

use super::{PipelineDocuments, Sink, SinkContext, reject_special_namespace, target};
use quire_bson::{DocBuf, DocBuilder, FieldReader, RawDoc, RawValue};
use quire_documents::{Collection, Namespace, TimeSeries};
use quire_errors::{CommandError, Result};
use quire_execution::wait::BoxedFuture;
use quire_execution::writes::reject_view;
use quire_execution::{CollectionShape, Replacement, Watch};
use quire_request::command::PrivilegeAction;
use quire_time_series::options as series_options;

const STAGE: &str = "$out";

struct Out {
    target: Namespace,
    series: Option<DocBuf>,
}

pub(super) fn parse(
    sink_context: &SinkContext<'_>,
    options: RawValue<'_>,
) -> Result<Box<dyn Sink>> {
    let (names, series) = match options {
        RawValue::String(collection) => ((None, collection), None),
        RawValue::Document(options) => read(options)?,
        other => {
            return Err(CommandError::location(
                16990,
                format!(
                    "{STAGE} only supports a string or object argument, but found {}",
                    other.type_name()
                ),
            ));
        }
    };
    let target = target(STAGE, sink_context.context, names)?;
    reject_special_namespace(STAGE, &target, (17385, 31321))?;
    Ok(Box::new(Out { target, series }))
}

type Target<'o> = ((Option<&'o str>, &'o str), Option<DocBuf>);

fn read(options: RawDoc<'_>) -> Result<Target<'_>> {
    let mut arguments = FieldReader::arguments(STAGE, options)?;
    let (database, collection) = (arguments.str("db")?, arguments.str("coll")?);
    let series = arguments.optional_doc("timeseries")?;
    arguments.finish()?;
    let series = series.map(|series| series_options::describe("$out.timeseries", series));
    Ok(((Some(database), collection), series.transpose()?))
}

impl Sink for Out {
    fn fill<'a>(
        &'a self,
        sink_context: &'a SinkContext<'a>,
        documents: PipelineDocuments<'a>,
    ) -> BoxedFuture<'a, Result<()>> {
        Box::pin(self.replace(sink_context, documents))
    }
}

impl Out {
    async fn replace(
        &self,
        sink_context: &SinkContext<'_>,
        mut documents: PipelineDocuments<'_>,
    ) -> Result<()> {
        let server = sink_context.context.server.as_ref();
        let actions = [PrivilegeAction::Insert, PrivilegeAction::Remove];
        let (constants, bypass) = (sink_context.constants, sink_context.bypass_validation);
        let writer = sink_context.context.writer(&self.target, &actions, constants, bypass)?;
        let sequencer = writer.sequencer;
        let temporaries = server.temporaries();
        let replacement =
            Replacement::begin(sequencer, server, temporaries, &self.target, |existing| {
                self.shape(existing)
            })
            .await?;
        Watch::wrote(sink_context.context.operation.as_ref());
        let filled = async {
            loop {
                let batch = documents.next_batch().await?;
                if batch.is_empty() {
                    return replacement.complete(sequencer).await;
                }
                let batch: Vec<RawDoc<'_>> = batch.iter().map(DocBuf::as_raw).collect();
                replacement.insert(writer, &batch, false).await?;
            }
        };
        let filled = filled.await;
        if filled.is_err() {
            // If dropping the temporary collection fails, background cleanup removes it later.
            let _ = replacement.abandon(sequencer).await;
        }
        filled
    }

    /// Returns the options and indexes for the collection that will replace the `$out` target, or
    /// an error if the existing target cannot be replaced.
    fn shape(&self, existing: Option<&Collection>) -> Result<CollectionShape> {
        let Some(series) = &self.series else {
            existing.map_or(Ok(()), check)?;
            return Ok(CollectionShape::like(existing));
        };
        if let Some(existing) = existing {
            let own = existing.option("timeseries").and_then(RawValue::as_document);
            return match own.is_some_and(|own| own.as_bytes() == series.as_bytes()) {
                true => Ok(CollectionShape::like(Some(existing))),
                false => Err(CommandError::location(
                    7_268_700,
                    format!(
                        "{} already exists and is not a time-series collection with the specified \
                         options",
                        self.target
                    ),
                )),
            };
        }
        let mut options = DocBuilder::new();
        options.append_doc("timeseries", series.as_raw());
        let options = options.finish();
        let index = TimeSeries::of(options.as_raw()).and_then(TimeSeries::meta_index);
        let indexes = index.into_iter().collect();
        Ok(CollectionShape { options, indexes, ..CollectionShape::like(None) })
    }
}

fn check(collection: &Collection) -> Result<()> {
    reject_view(collection)?;
    if collection.capped().is_some() {
        return Err(CommandError::location(
            17152,
            format!("namespace '{}' is capped so it can't be used for $out", collection.namespace),
        ));
    }
    Ok(())
}
