package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// checkLocations notes a region or zone that holds a quorum although the nodes span several, and
// nodes that lack a region although others have one.
func (k *checkup) checkLocations(report *fsmpb.ClusterReport) {
	if cause := quorumInOneLocation(report.GetNodes()); cause != "" {
		k.Add(diagnosis.QuorumInOneLocation, diagnosis.Cluster(), cause, showCluster)
	}
	if cause := nodesWithoutRegion(report.GetNodes()); cause != "" {
		k.Add(diagnosis.NodesWithoutRegion, diagnosis.Cluster(), cause, showCluster)
	}
}

// nodesWithoutRegion returns the cause of the note, "" for none. It does not name an unreachable node,
// whose region may merely be unknown.
func nodesWithoutRegion(nodes []*fsmpb.NodeReport) string {
	var without []string
	anyHasRegion := false
	for _, n := range nodes {
		if n.GetRegion() != "" {
			anyHasRegion = true
		} else if n.GetReachable() {
			without = append(without, n.GetId())
		}
	}
	if !anyHasRegion || len(without) == 0 {
		return ""
	}
	return "only some nodes have a region, so one region may hold a quorum unnoticed; set --region on " + strings.Join(without, ", ")
}

// quorumInOneLocation returns the cause of the note, "" for none. It names the smallest location
// that holds a quorum.
func quorumInOneLocation(nodes []*fsmpb.NodeReport) string {
	voters := 0
	regions := votersByLocation{}
	for _, n := range nodes {
		if n.GetVoter() {
			voters++
		}
		if n.GetRegion() != "" {
			regions.add("region "+n.GetRegion(), n)
		}
	}
	zones := votersByLocation{}
	for _, n := range nodes {
		switch {
		case n.GetZone() == "":
		case n.GetRegion() != "" && len(regions) > 1: // zones of different regions may share a name
			zones.add(fmt.Sprintf("zone %s of region %s", n.GetZone(), n.GetRegion()), n)
		default:
			zones.add("zone "+n.GetZone(), n)
		}
	}
	for _, locations := range []votersByLocation{zones, regions} {
		for name, held := range locations {
			if len(locations) > 1 && held > voters/2 {
				return fmt.Sprintf("%s holds a quorum, %d of %d voters, so writes fail if it is lost; %s",
					name, held, voters, spreadAdvice(len(regions)))
			}
		}
	}
	return quorumInMisspelledRegion(nodes, voters)
}

// quorumInMisspelledRegion returns the cause of the note if regions whose names differ only in case
// hold a quorum together. The leader takes them for separate regions when it places the voters.
func quorumInMisspelledRegion(nodes []*fsmpb.NodeReport, voters int) string {
	spellings := map[string][]string{} // one for each voter, by the name in lower case
	for _, n := range nodes {
		if n.GetVoter() && n.GetRegion() != "" {
			key := strings.ToLower(n.GetRegion())
			spellings[key] = append(spellings[key], n.GetRegion())
		}
	}
	for _, names := range spellings {
		held := len(names)
		slices.Sort(names)
		names = slices.Compact(names)
		if len(names) > 1 && held > voters/2 {
			return fmt.Sprintf("region %s (also spelled %s) holds a quorum, %d of %d voters, so writes fail if it is lost; "+
				"region names are case-sensitive, so give its nodes the same --region",
				names[0], strings.Join(names[1:], ", "), held, voters)
		}
	}
	return ""
}

func spreadAdvice(regions int) string {
	if regions > 1 {
		return "to prevent that, give every node a --region, and run nodes that may vote in three regions"
	}
	return "to prevent that, spread the nodes that may vote evenly over three zones"
}

// votersByLocation also has the locations whose nodes are all non-voters.
type votersByLocation map[string]int

func (v votersByLocation) add(location string, n *fsmpb.NodeReport) {
	held := v[location]
	if n.GetVoter() {
		held++
	}
	v[location] = held
}
