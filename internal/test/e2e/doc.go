// Package e2e contains the end-to-end tests. They start real nodes, Postgres and Envoys, and drive
// them with ecpctl and plain HTTP, as an operator would.
package e2e
