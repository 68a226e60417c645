// Package backup writes scheduled backups of the cluster to a directory or an S3-compatible bucket,
// and removes old ones.
//
// The leader takes the backups. No schedule is stored: the leader finds the last backup by listing
// the target. A new leader therefore neither repeats nor skips a backup, and only backups that were
// actually stored count. The one exception is a partitioned leader that completes its upload after
// the next leader has listed the target. That interval then has two backups, both valid.
//
// Backups from another branch of the cluster's history, such as a clone's, count for neither the
// schedule nor retention (lineage.go).
//
// The default target is a directory of each node, whose size is limited (local.go). A new leader
// continues the schedule from the backups in its own directory.
//
// A Keeper does one thing at a time, and does not block the state machine.
//
// The package must never remove files that this cluster did not write, never remove the newest
// verified backup, and remove nothing until a verified backup exists. Problems with the target must
// never affect the node.
package backup
