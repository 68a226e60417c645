// Package pty gives tests a pseudo-terminal, so that they can act as a person. It works only on Linux.
package pty
