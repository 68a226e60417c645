// Package rotation replaces a cluster's two CAs and three keys. Each node takes three steps, and no
// node takes a step before all have taken the previous one:
//
//	Trust   accept the new keys too
//	Sign    use the new keys, and still accept the old ones
//	Retire  stop accepting the old keys
//
// The new keys never pass through the cluster, because a thief who has the old keys passes every
// check between nodes. Instead, the operator carries a [File] to each node.
//
// A node's key files are the only record of its progress. [Status] describes the keys that the nodes
// are running with, and [File.Plan] derives the next step from both. The package has no goroutines.
package rotation
