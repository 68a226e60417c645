// Package problem builds the problem details that the REST API returns for errors, including those of
// package fsm. Package api and its internal packages share it so that all errors have the same form.
package problem
