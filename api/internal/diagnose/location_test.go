package diagnose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestQuorumInOneLocation(t *testing.T) {
	// Each word is a node's region and zone. A leading "-" marks a non-voter.
	for nodes, want := range map[string]string{
		"/ / /":                          "",
		"eu/a eu/a eu/a":                 "",
		"/a /b /c":                       "",
		"/a /a /":                        "",
		"eu/a eu/a /a":                   "",
		"eu/a us/a ap/a":                 "",
		"eu/ eu/ us/ us/ ap/ -eu/ -eu/":  "",
		"eu/ eu/ us/ ap/":                "",
		"/a /a /b":                       "zone a holds a quorum, 2 of 3 voters",
		"/a /a /a -/b":                   "zone a holds a quorum, 3 of 3 voters",
		"eu/a eu/a eu/b":                 "zone a holds",
		"eu/a eu/a us/a":                 "zone a of region eu holds",
		"eu/a eu/b eu/c us/a us/b -ap/a": "region eu holds a quorum, 3 of 5 voters",
		"eu/ eu/ us/":                    "region eu holds",
		"us/ US/ eu/": "region US (also spelled us) holds a quorum, 2 of 3 voters, so writes fail if it is lost; " +
			"region names are case-sensitive",
		"us/ US/ Us/":         "region US (also spelled Us, us) holds a quorum, 3 of 3 voters",
		"us/ US/ eu/ eu/ ap/": "",
	} {
		var reports []*fsmpb.NodeReport
		for word := range strings.FieldsSeq(nodes) {
			location, nonVoter := strings.CutPrefix(word, "-")
			region, zone, _ := strings.Cut(location, "/")
			reports = append(reports, &fsmpb.NodeReport{Region: region, Zone: zone, Voter: !nonVoter})
		}
		if got := quorumInOneLocation(reports); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}

func TestNodesWithoutRegion(t *testing.T) {
	// Each word is a node's region. "-" is none, and "?" an unreachable node without a recorded one.
	for nodes, want := range map[string]string{
		"- - -":         "",
		"eu us ap":      "",
		"eu us ?":       "",
		"eu eu us ap -": "set --region on n4",
		"- eu -":        "set --region on n0, n2",
	} {
		var reports []*fsmpb.NodeReport
		for i, word := range strings.Fields(nodes) {
			reports = append(reports, &fsmpb.NodeReport{Id: fmt.Sprint("n", i), Region: strings.Trim(word, "-?"), Reachable: word != "?"})
		}
		if got := nodesWithoutRegion(reports); !strings.HasSuffix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}
