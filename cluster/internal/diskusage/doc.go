// Package diskusage measures how full a file system is.
package diskusage
