// Package pty gives tests a pseudo-terminal, so that they can act as a person. On other systems than
// Linux, it skips the test.
package pty
