package rotation

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// Plan is a node's situation in a rotation.
type Plan struct {
	// Files is the step of the node's files, and Running that of its process. Running is lower until
	// the node restarts.
	Files, Running Step
	// Behind lists the other nodes that run an earlier step than Files.
	Behind []string
	// Blockers prevent the next step.
	Blockers []string
	// Clients are the agents and proxies that the next step may cut off.
	Clients []string
	// Warnings do not prevent the next step.
	Warnings []string
}

// Plan examines the node with the given ID and files. With force, keys from another file count as
// old keys, so that a rotation whose file was lost can be replaced.
func (f *File) Plan(node string, d *Directory, cluster *wire.Cluster, status *wire.ClusterKeys, force bool) (Plan, error) {
	p := Plan{Files: f.Step(d), Running: f.running(node, status), Warnings: status.Warnings}
	if p.Files == None {
		if err := f.checkStart(d, cluster, status, force); err != nil {
			return p, err
		}
	}
	if !slices.ContainsFunc(cluster.Nodes, func(n wire.Node) bool { return n.ID == node }) {
		p.Blockers = append(p.Blockers, fmt.Sprintf("node %s is not a member of the cluster", node))
	}
	// Once a node has taken a step, its clients were ready or the operator has given them up.
	begun := false
	for _, n := range cluster.Nodes {
		missing := slices.IndexFunc(status.Missing, func(m wire.MissingNode) bool { return m.Node == n.ID })
		step := f.running(n.ID, status)
		begun = begun || step > p.Files
		switch {
		case missing >= 0:
			p.Blockers = append(p.Blockers, fmt.Sprintf("node %s: %s; start or upgrade it, or run `ecpctl cluster remove %[1]s`",
				n.ID, status.Missing[missing].Reason))
		case step < p.Files && n.ID != node:
			p.Behind = append(p.Behind, n.ID)
		case !n.Healthy: // restarting another node could cost the quorum
			p.Blockers = append(p.Blockers, fmt.Sprintf("node %s is not healthy: %s", n.ID, n.Reason))
		}
	}
	for _, key := range status.Keys {
		switch {
		case key.ID == f.ids[key.Kind]:
		case p.Files == Sign && key.Kind == wire.KeySecrets && len(key.TrustedOn) > 0:
			for _, need := range key.NeededBy {
				p.Blockers = append(p.Blockers, "the old secrets key is needed by "+need)
			}
		case !begun && (p.Files == Trust && key.Kind == wire.KeyNodeCA || p.Files == Sign && key.Kind == wire.KeyProxyCA):
			p.Clients = append(p.Clients, key.NeededBy...)
		}
	}
	p.Clients = slices.Compact(slices.Sorted(slices.Values(p.Clients)))
	return p, nil
}

// running returns the step that a node's process has completed for all kinds.
func (f *File) running(node string, status *wire.ClusterKeys) Step {
	least := Retire
	for _, k := range kinds {
		trusted, signs, count := false, false, 0
		for _, key := range status.Keys {
			if key.Kind != k.name || !slices.Contains(key.TrustedOn, node) {
				continue
			}
			if count++; key.ID == f.ids[k.name] {
				trusted, signs = true, slices.Contains(key.SignsOn, node)
			}
		}
		least = min(least, stepOf(trusted, signs, count))
	}
	return least
}

// checkStart rejects a file that must not be introduced to a node.
func (f *File) checkStart(d *Directory, cluster *wire.Cluster, status *wire.ClusterKeys, force bool) error {
	if f.Cluster != cluster.ID {
		return fmt.Errorf("the keys were created for cluster %s, but this is cluster %s; run `keys new` on this node", f.Cluster, cluster.ID)
	}
	others := map[string]bool{}
	for _, c := range append(certificates(d.files[kinds[0].file]), certificates([]byte(status.NodeCA))...) {
		if c.Equal(f.nodeCA) {
			continue
		}
		if others[fingerprint(c.Raw)] = true; !c.NotBefore.Before(f.nodeCA.NotBefore) {
			return errors.New("the cluster has keys from another file, which is not older than this one; " +
				"use that file, or run `keys new` again")
		}
	}
	if len(others) > 1 && !force {
		return fmt.Errorf("a rotation with keys from another file has begun (node CAs %s); finish it with that file, "+
			"or add --force to replace its keys too", strings.Join(slices.Sorted(maps.Keys(others)), ", "))
	}
	return nil
}
