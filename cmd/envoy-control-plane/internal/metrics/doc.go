// Package metrics serves Prometheus metrics, and collects those that are derived from a node's
// settings and the replicated state. Scrapes may call the collectors concurrently.
package metrics
