package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

const header = `package p

import (
	"testing"

	"example.com/m/internal/test/short"
	property "pgregory.net/rapid"
)

`

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestWhichTestsDependOnTheirTier(t *testing.T) {
	const tagged = "//go:build full\n\n" + header
	for name, c := range map[string]struct {
		body, otherName, other string
		want                   bool
	}{
		"no use":             {body: "t.Log()", other: header + "func TestB(t *testing.T) { short.Skip(t) }"},
		"the soak":           {body: "short.Soaking()"},
		"a tagged test":      {body: "run := 1", other: tagged + "func run() { short.Count(1) }"},
		"recursion":          {body: "a()", other: header + "func a() { a() }"},
		"testing.Short":      {body: "testing.Short()", want: true},
		"short":              {body: "_ = short.Tiers{}", want: true},
		"a renamed import":   {body: "property.Check(t, nil)", want: true},
		"helpers":            {body: "a()", other: header + "func a() { b() }\nfunc b() { a(); short.Count(1) }", want: true},
		"a variable":         {body: "t.Log(n)", other: header + "var n = short.Tiers{}", want: true},
		"a method":           {body: "x.run()", other: header + "func (s *sim) run() { short.Count(1) }", want: true},
		"an interface":       {body: "t.Log(sim[int]{})", other: header + "func (s *sim[T]) Len() { short.Count(1) }", want: true},
		"TestMain":           {other: header + "func TestMain(m *testing.M) { testing.Short() }", want: true},
		"a tagged TestMain":  {other: tagged + "func TestMain(m *testing.M) {}", want: true},
		"a tagged init":      {other: tagged + "var _ = register()", want: true},
		"tagged source":      {otherName: "other.go", other: tagged, want: true},
		"a quick-tier file":  {other: "//go:build !full\n\n" + header, want: true},
		"another constraint": {other: "//go:build !linux\n\n" + header},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write(t, filepath.Join(dir, "a_test.go"), header+"func TestA(t *testing.T) { "+c.body+" }")
			if c.other != "" {
				write(t, filepath.Join(dir, cmp.Or(c.otherName, "other_test.go")), c.other)
			}
			found, err := findTiered(dir)
			if err != nil {
				t.Fatal(err)
			}
			if got := found.has("TestA"); got != c.want {
				t.Errorf("got %t, want %t", got, c.want)
			}
		})
	}
}

func TestOnlyPassedTestsAreRedundant(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "p")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "a_test.go"), header+"func TestTiered(t *testing.T) { short.Count(5) }")
	event := func(action, pkg, test string) string {
		return fmt.Sprintf(`{"Action":%q,"Package":"example.com/m/%s","Test":%q}`+"\n", action, pkg, test)
	}
	results := filepath.Join(root, "test.json")
	write(t, results, event("pass", "p", "TestPassed")+event("pass", "p", "TestTiered")+
		event("pass", "p", "TestFailed/part")+event("fail", "p", "TestFailed")+event("skip", "p", "TestSkipped")+
		event("pass", "p/q", "TestElsewhere")+event("pass", "p", "")+`{"Action":"pass","Pack`)

	o := options{module: "example.com/m", root: root, results: []string{filepath.Join(root, "missing.json"), results}}
	got, err := redundantTests(o, dir)
	if err != nil || !slices.Equal(got, []string{"TestPassed"}) {
		t.Errorf("got %v, %v; want only TestPassed", got, err)
	}
}

func TestSkippedTestsJoinTheFlag(t *testing.T) {
	command := []string{"p.test", "-test.v", "-test.skip=TestC/d"}
	if got := withSkipped(command, nil); !slices.Equal(got, command) {
		t.Errorf("without tests, got %q", got)
	}
	want := []string{"p.test", "-test.skip=^(TestA|TestB)$|TestC/d", "-test.v"}
	if got := withSkipped(command, []string{"TestA", "TestB"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
