// Package dev runs a complete cluster on 127.0.0.1: nodes as separate processes, Postgres for the
// archive, Envoys, two demo upstreams and a sample fleet.
package dev
