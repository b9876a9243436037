// Health, charts and members.
import { html, useState } from "/libraries.mjs";
import { Bucket, useBucketStatus } from "../components/bucket.js";
import { Chart, elections } from "../components/chart.js";
import { Loaded, Stat, Tabs } from "../components/elements.js";
import { Members, isHealthy, lastSamples, useHistory, useMembers } from "../components/members.js";
import { bytes, counted, micros, quantity } from "../components/units.js";
import { isBackupHealthy, useBackupStatus } from "./backups.js";

const PERIOD_MINUTES = { "5 min": 5, "15 min": 15, "1 hour": 60 };
const LAG_SECONDS_MAX = 30;

export const THROUGHPUT = { title: "Operations per second", unit: quantity, series: { Reads: "reads", Writes: "writes" } };
export const LATENCY = { title: "Latency", unit: micros, series: { p50: "p50Micros", p95: "p95Micros", p99: "p99Micros" } };
const CHARTS = [
  THROUGHPUT,
  LATENCY,
  { title: "Memory", unit: bytes, series: { Resident: "residentBytes", Cache: "cacheBytes" } },
  { title: "Disk", unit: bytes, series: { Data: "dataBytes", Log: "logBytes" } },
];

/** Returns the tone, a word and an explanation. */
function health(server, members, now, backup, bucket) {
  const down = members.data?.filter((it) => !isHealthy(it)).length;
  if (server.isUnreachable) return ["bad", "Unreachable", "This server does not reply"];
  if (!server.ismaster && !server.primary) return ["bad", "No primary", "Writes are unavailable"];
  if (bucket?.damagedTables) return ["bad", "Damaged", "Objects in the bucket are missing or corrupt"];
  if (bucket && !bucket.available) return ["bad", "Bucket outage", "Only cached data is available"];
  if (!members.data) return ["", "Unknown", "The members' states are not available"];
  if (down) return ["warn", "Degraded", `${counted(down, "member")} unavailable`];
  if (now.lagSeconds > LAG_SECONDS_MAX) return ["warn", "Lagging", `A member is ${now.lagSeconds} s behind`];
  if (now.diskFreeBytes < now.diskTotalBytes / 20) return ["warn", "Low on disk", "Less than 5 % is free"];
  if (backup && !isBackupHealthy(backup)) return ["warn", "Backup at risk", "See the Backups page"];
  return ["good", "Healthy", members.data.length > 1 ? `All ${members.data.length} members are up` : "Accepting writes"];
}

export function Overview({ server }) {
  const [period, setPeriod] = useState("5 min");
  const [members, history, backup, bucket] = [useMembers(server), useHistory(), useBackupStatus(), useBucketStatus()];
  const samples = lastSamples(history.data ?? [], PERIOD_MINUTES[period] * 60_000);
  const now = samples.at(-1) ?? {};
  const [tone, word, explanation] = health(server, members, now, backup.data, bucket.data);
  const content = () => html`
    <div class="stats">
      <${Stat} label="Health" tone=${tone} note=${explanation}>${word}<//>
      <${Stat} label="Operations" note=${counted(now.connections, "connection")}>${quantity(now.reads + now.writes || 0)}/s<//>
      <${Stat} label="Latency, p99" note="Median ${micros(now.p50Micros)}">${micros(now.p99Micros)}<//>
      <${Stat} label="On disk" note="${bytes(now.diskFreeBytes)} free">${bytes(now.dataBytes + now.logBytes || 0)}<//>
      <${Stat} label="Elections" note="In the last ${period}">${elections(samples).length}<//>
    </div>
    ${bucket.data && html`<${Bucket} status=${bucket.data} />`}
    <div class="columns">${CHARTS.map((chart) => html`<${Chart} ...${chart} samples=${samples} />`)}</div>
    <${Members} request=${members} />`;
  return html`
    <header><h1>Overview</h1><${Tabs} names=${Object.keys(PERIOD_MINUTES)} selected=${period} onSelect=${setPeriod} /></header>
    <${Loaded} request=${history}>${content}<//>`;
}
