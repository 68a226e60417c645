// Package load provides clients that read and write through the REST API on all nodes and record
// their operations in a history. All fault injection suites share it.
//
// Only tests import it.
package load
