// Package manifest reads the YAML and JSON files that users pass with -f, and maps the paths in API
// errors back to files and lines. "ecpctl apply" and "envoy-control-plane validate" share it, so
// both see the same resources in the same files.
//
// A [Reader] returns the documents in files, [Expand] unpacks lists into single Envoy messages, and
// [NewPlan] sorts those by the API that stores them. Each of them reports every error and returns
// the valid rest. None of them validates a message; only the API does.
//
// [Input.Load] combines the three, and also picks the usable Kubernetes objects from the files.
package manifest
