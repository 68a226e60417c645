//go:build full

package sample

import "testing"

func TestTagged(t *testing.T) { t.Fatal("the long test has run") }
