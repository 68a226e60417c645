package main

import (
	"path/filepath"
	"strings"
	"testing"
)

const events = `{"ImportPath":"broken","Action":"build-output","Output":"broken.go:1: syntax error\n"}
{"Action":"run","Package":"good","Test":"TestParallel"}
{"Action":"run","Package":"bad","Test":"TestQuiet"}
{"Action":"output","Package":"bad","Test":"TestQuiet","Output":"=== RUN   TestQuiet\n"}
{"Action":"output","Package":"bad","Test":"TestQuiet","Output":"    a_test.go:1: a log line\n"}
{"Action":"output","Package":"bad","Test":"TestQuiet","Output":"--- PASS: TestQuiet (1.00s)\n"}
{"Action":"pass","Package":"bad","Test":"TestQuiet","Elapsed":1}
{"Action":"run","Package":"bad","Test":"TestBystander"}
{"Action":"output","Package":"bad","Test":"TestBystander","Output":"WARNING: DATA RACE\n"}
{"Action":"pass","Package":"bad","Test":"TestBystander","Elapsed":2}
{"Action":"run","Package":"bad","Test":"TestWrong"}
{"Action":"output","Package":"bad","Test":"TestWrong","Output":"    a_test.go:2: got 1, want 2\n"}
{"Action":"output","Package":"bad","Test":"TestWrong","Output":"        a server's log\n"}
{"Action":"fail","Package":"bad","Test":"TestWrong","Elapsed":3}
{"Action":"run","Package":"bad","Test":"TestHanging"}
{"Action":"output","Package":"bad","Test":"TestHanging","Output":"    a_test.go:3: waiting\n"}
{"Action":"run","Package":"good","Test":"TestParallel/a/b"}
{"Action":"run","Package":"good","Test":"TestParallel/c"}
{"Action":"pass","Package":"good","Test":"TestParallel/a/b","Elapsed":4}
{"Action":"pass","Package":"good","Test":"TestParallel/c","Elapsed":5}
{"Action":"pass","Package":"good","Test":"TestParallel","Elapsed":0}
{"Action":"output","Package":"good","Output":"PASS\n"}
{"Action":"output","Package":"good","Output":"ok good\n"}
{"Action":"pass","Package":"good"}
{"Action":"output","Package":"bad","Output":"FAIL bad\n"}
{"Action":"fail","Package":"bad"}
not JSON`

func TestReport(t *testing.T) {
	var out, durations strings.Builder
	if err := report(strings.NewReader(events), &out, &durations); err != nil {
		t.Fatal(err)
	}
	want := `broken.go:1: syntax error
ok good
WARNING: DATA RACE
    a_test.go:2: got 1, want 2
        a server's log
    a_test.go:3: waiting
FAIL bad
not JSON
TestWrong failed in bad
    a_test.go:2: got 1, want 2
`
	if out.String() != want {
		t.Errorf("printed:\n%s\nwant:\n%s", &out, want)
	}
	want = "1 bad TestQuiet\n2 bad TestBystander\n3 bad TestWrong\n9 good TestParallel\n"
	if durations.String() != want {
		t.Errorf("durations:\n%s\nwant:\n%s", &durations, want)
	}
}

func TestFailureIsPassedOn(t *testing.T) {
	file := filepath.Join(t.TempDir(), "durations")
	if err := run(file, "true", nil); err != nil {
		t.Errorf("a command that succeeds: %v", err)
	}
	if err := run(file, "false", nil); err == nil {
		t.Error("a command that fails: no error")
	}
}
