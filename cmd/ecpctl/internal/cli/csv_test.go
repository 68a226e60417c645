package cli

import (
	"io"
	"strings"
	"testing"
	"time"
)

func TestFormatCell(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		value any
		want  string
	}{
		{"=1+1", "'=1+1"},
		{"+1", "'+1"},
		{"-1", "'-1"},
		{"@SUM(A1)", "'@SUM(A1)"},
		{"\tx", "'\tx"},
		{"\rx", "'\nx"},
		{"  =1", "'  =1"},
		{"\u3000\u200b＝1", "'\u3000\u200b＝1"},
		{"＋1", "'＋1"},
		{"－1", "'－1"},
		{"＠x", "'＠x"},
		{[]string{"", "=1", "b"}, "'=1,b"},
		{map[string]string{"@a": "1"}, "'@a=1"},
		{"x;=1+1", "x;'=1+1"},
		{`x; "@a`, `x;' "@a`},
		{"x\t=1\r+2", "x\t'=1\n'+2"},
		{"a; b;", "a; b;"},
		{"a=1-2", "a=1-2"},
		{" é", " é"},
		{"a\r\nb\rc", "a\nb\nc"},
		{"a\x1b[2J\u009b\u202e\xff", "a\uFFFD[2J\uFFFD\uFFFD\uFFFD"},
		{-1, "-1"},
		{new(-0.25), "-0.25"},
		{1e21, "1000000000000000000000"},
		{1e-7, "0.0000001"},
		{uint64(1<<64 - 1), "18446744073709551615"},
		{false, "false"},
		{nil, ""},
		{(*int)(nil), ""},
		{time.Time{}, ""},
	} {
		if got := formatCell(c.value); got != c.want {
			t.Errorf("%#v gives %q, want %q", c.value, got, c.want)
		}
	}
}

type csvTestRow struct {
	Name  string        `json:"name"`
	Parts []*csvTestRow `json:"parts,omitempty"`
}

func TestWriteCSVPrintsOneHeader(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	env := NewEnv(nil, &out, io.Discard)
	env.SetCSVColumns("name parts.name")
	for _, v := range []any{
		[]csvTestRow(nil),
		&csvTestRow{Name: "a\nb"},
		AsList([]csvTestRow{{Name: "c", Parts: []*csvTestRow{{Name: "d"}, nil, {Name: "e"}}}}),
	} {
		if err := env.WriteCSV(v); err != nil {
			t.Fatal(err)
		}
	}
	if want := "name,parts.name\r\n\"a\r\nb\",\r\nc,\"d,e\"\r\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestWriteCSVChecksTheColumnsOfAnEmptyList(t *testing.T) {
	t.Parallel()
	env := NewEnv(nil, io.Discard, io.Discard)
	env.SetCSVColumns("name parts.size")
	if err := env.WriteCSV([]csvTestRow{}); err == nil {
		t.Error("an unknown column was accepted")
	}
}
