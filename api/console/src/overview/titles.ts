// The plain title of each problem code. TestEveryProblemHasATitle compares them with the node's codes.
import type { StatusProblem } from "../wire";

const titles: Record<string, string> = {
  AgentsDown: "Machines are not reporting",
  ArchiveBaseFailing: "The archive cannot store a copy of the state",
  ArchiveDown: "The archive is unavailable",
  ArchiveGap: "Events are missing from the archive",
  ArchiveIndexesMissing: "The archive lacks indexes",
  ArchiveLag: "The archive is falling behind",
  AuditEntriesWaiting: "Audit entries are waiting to be stored",
  BackendUnreachable: "A backend is unreachable",
  BackupCleanupSkipped: "Old backups were not cleaned up",
  BackupFailed: "A backup failed",
  BackupSettingsDiffer: "Nodes have different backup settings",
  BackupTooOld: "The last backup is too old",
  BackupsStopped: "Backups have stopped",
  CertificateExpires: "A certificate is expiring or has expired",
  CertificateFailing: "A certificate cannot be issued",
  CertificatesNotRenewed: "A certificate is not being renewed",
  CertificatesUnused: "Unused certificates are expiring",
  CheckFailed: "A check could not run",
  ClockSkew: "The nodes' clocks differ",
  DefaultPartitionHasRows: "Archived rows are outside their partitions",
  DiskSpaceLow: "Disk space is low",
  EnvoyCrashed: "Envoy crashed",
  EnvoyUnresponsive: "Envoy is not responding",
  EventsSetAside: "The archive refused some events",
  FeatureNotEnabled: "Optional features are available",
  FormerMemberRunning: "A removed node is still running",
  GRPCTargetFailing: "gRPC clients cannot use a target",
  NoLeader: "The cluster has no leader",
  NoProxies: "A fleet has no proxies",
  NodeDown: "A node is down",
  NodeNotReady: "A node is not ready",
  NodesWithoutRegion: "Some nodes have no region",
  NotChecked: "Not everything was checked",
  OutboxNearBound: "The archive's queue is almost full",
  PartitionsOverdue: "The archive needs new partitions",
  PreferenceIneffective: "Traffic does not stay near its proxies",
  ProtectionRemoved: "A rollback removed a protection",
  ProxiesLagging: "Proxies are slow to apply changes",
  ProxiesLost: "Proxies are disconnected",
  ProxiesMisconfigured: "Proxies are misconfigured",
  ProxiesRefused: "Proxies are not allowed to connect",
  ProxiesReject: "Proxies reject their configuration",
  ProxiesRestarting: "Proxies keep restarting",
  QuorumInOneLocation: "The cluster depends on one location",
  ReadOnlyForLong: "The cluster is still read-only",
  RevocationsReplayed: "Revocations were repeated after a restore",
  RolledBack: "A change was rolled back",
  RolloutStarved: "New changes keep restarting a rollout",
  RolloutStopped: "A rollout has stopped",
  SecretsUnreadable: "A node cannot decrypt secrets",
  SiteDegraded: "A site is degraded",
  SiteFailing: "A site is failing",
  SiteSlow: "A site is slow",
  SourceFailing: "Service discovery is failing",
  SourceHeld: "A service discovery update is on hold",
  SourceServiceEmpty: "A discovered service has no endpoints",
  StandbyUnchecked: "Failover needs a health check",
  StateDiffers: "The nodes' data differs",
  StateNearBound: "Stored data is close to a limit",
  StorageFull: "A node's storage is full",
  StreamRouteFailing: "A TCP, TLS or UDP route is failing",
  TrafficErrors: "Requests or connections are failing",
  TwoVoters: "Two voting nodes tolerate no failure",
  UnsafeSetting: "A node has an unsafe setting",
  UpgradeStopped: "An Envoy upgrade has stopped",
  UpgradeUnfinished: "An upgrade is unfinished",
  WritesStalled: "Writes are stalled",
  ZoneOverloaded: "A zone has too few endpoints for its proxies",
};

/** A rollout that waits where its strategy says so is reported as a note. */
export function isApproval(problem: StatusProblem): boolean {
  return problem.code === "RolloutStopped" && problem.severity === "note";
}

/** A code from a newer node is split into its words. */
export function titleOf(problem: StatusProblem): string {
  if (isApproval(problem)) return "A rollout awaits approval";
  return titles[problem.code] ?? problem.code.replace(/(?<=[a-z])[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}
