// Table files in object storage.
import { html } from "/libraries.mjs";
import { admin } from "../driver/client.js";
import { Badge, Card, Stat } from "./elements.js";
import { POLL_MILLIS, useRequest } from "./hooks.js";
import { bytes, count, counted, quantity } from "./units.js";

/** The data is null without a bucket. */
export const useBucketStatus = () =>
  useRequest(async () => (await admin({ serverStatus: 1, none: true, bucket: true })).bucket ?? null, [], POLL_MILLIS);

export function Bucket({ status }) {
  const { available, capacityBytes, damagedTables, hits, misses } = status;
  const hitRate = hits + misses ? `${((100 * hits) / (hits + misses)).toFixed(1)} %` : "–";
  const capacity = capacityBytes === undefined ? "Moving back to the local disk" : `Cache size ${bytes(capacityBytes)}`;
  const badges = html`
    ${damagedTables > 0 && html`<${Badge} tone="bad">${counted(damagedTables, "damaged table file")}<//>`}
    <${Badge} tone=${available ? "good" : "bad"}>${available ? "Available" : "Unreachable"}<//>`;
  return html`
    <${Card} title="Object storage" tools=${badges}>
      <div class="stats">
        <${Stat} label="Cache hit rate" note="Since the server started">${hitRate}<//>
        <${Stat} label="Local" note=${capacity}>${bytes(status.localBytes)}<//>
        <${Stat} label="In the bucket" note="${bytes(status.pendingBytes)} waiting for upload">${bytes(status.remoteBytes)}<//>
        <${Stat} label="Requests" note="${count(status.failedRequests)} failed">${quantity(status.requests)}<//>
        <${Stat} label="Downloaded" note="${bytes(status.uploadedBytes)} uploaded">${bytes(status.downloadedBytes)}<//>
      </div>
    <//>`;
}
