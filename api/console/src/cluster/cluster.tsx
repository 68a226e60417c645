// The control plane itself: its nodes, the archive, and the backups.
import { path } from "../client/api";
import { useData } from "../client/live";
import { Ago, Badge, Command, count, Trouble, useTitle } from "../components/parts";
import { Table } from "../components/table";
import { formatDate } from "../components/time";
import type { Cluster, Node } from "../wire";

export function ClusterPage() {
  useTitle("Cluster");
  const { data: c, error } = useData<Cluster>(path("cluster"), { busy: () => true });
  const { data: archive } = useData<{ alarms: string[] }>(path("cluster", "archive"), { every: 5000 }); // a recovery is no event
  if (!c) return <main><h1>Cluster</h1><Trouble error={error} /></main>;
  const withRegions = c.nodes.some((n) => n.region);
  return (
    <main>
      <div class="row"><h1>Cluster</h1>{c.leader ? <span>Leader: {c.leader}</span> : <Badge state="down">no leader: writes are blocked, proxies keep serving</Badge>}</div>
      {c.read_only && <p class="trouble">The cluster is read-only: {c.read_only.message || `set by ${c.read_only.by}`}</p>}
      {archive?.alarms.map((a) => <p class="trouble">{a}</p>)}
      <Table>
        <thead><tr><th>Node</th><th>State</th><th>Streams</th><th>Address</th>{withRegions && <th>Region</th>}<th>Zone</th><th>Lag</th><th>State agreed</th><th>Build</th><th>Certificate expiry</th></tr></thead>
        <tbody>{c.nodes.map((n) => <NodeRow key={n.id} node={n} index={c.index} withRegion={withRegions} />)}</tbody>
      </Table>
      {c.nodes.map((n) => n.problem && <p class="trouble">{n.id}: {n.problem}</p>)}
      {c.nodes.map((n) => n.warning && <p class="hint">{n.id}: {n.warning}</p>)}
      <dl class="facts">
        {c.plan && <><dt>Next action</dt><dd>{c.plan}</dd></>}
        <dt>Archive</dt>
        <dd>
          {c.archive.state === "off" ? "disabled: only recent history is kept, in memory" : <><Badge state={c.archive.state} /> {count(c.archive.last_seq - c.archive.archived_seq, "event")} pending</>}
          {c.archive.reason && <small> {c.archive.reason}</small>}
        </dd>
        <dt>Backups</dt>
        <dd>{c.backup ? <><Badge state={c.backup.state} /> to {c.backup.target}{c.backup.last && <>, last backup <Ago at={c.backup.last.at} /></>} <small>{c.backup.reason}</small></> : "not scheduled"}</dd>
        <dt>Cluster ID</dt><dd>{c.id}</dd>
      </dl>
      <Command text="ecpctl cluster" />
    </main>
  );
}

export function NodeState({ node: n }: { node: Node }) {
  return <Badge state={n.healthy ? "healthy" : "unhealthy"}>{n.draining ? "draining" : n.stale ? "serving stale state" : n.healthy ? "healthy" : "unhealthy"}</Badge>;
}

function NodeRow({ node: n, index, withRegion }: { node: Node; index: number; withRegion: boolean }) {
  return (
    <tr>
      <td>{n.id}{n.leader && <small> leader</small>}{n.prefer_leader && !n.leader && <small> preferred leader</small>}{n.role !== "voter" && <small> non-voter</small>}</td>
      <td><NodeState node={n} />{n.reason && <small> {n.reason}</small>}</td>
      <td>{n.streams}</td>
      <td>{n.address}</td>
      {withRegion && <td>{n.region || "–"}</td>}
      <td>{n.zone || "–"}</td>
      <td>{n.applied ? count(Math.max(0, index - n.applied), "entry", "entries") : "unknown"}</td>
      <td>{n.state_agreed_at ? <Ago at={n.state_agreed_at} /> : "not compared"}</td>
      <td>{n.build}</td>
      <td>{n.certificate_expiry ? formatDate(n.certificate_expiry) : "–"}</td>
    </tr>
  );
}
