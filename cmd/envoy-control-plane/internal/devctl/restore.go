package devctl

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/advice"
	"github.com/org/envoy-control-plane/fsm"
)

// restore prints the equivalent ecpctl command of each step, which is what a real cluster needs.
func (s *session) restore(ctx context.Context) error {
	file := s.args[0]
	origin, err := clusterOfSnapshot(file)
	if err != nil {
		return fmt.Errorf("cannot read the snapshot, so nothing was restored: %w", err)
	}
	cluster, err := s.api.Cluster(ctx)
	if err != nil {
		return err
	}
	var options client.RestoreOptions
	flags := "--yes"
	if origin != cluster.ID {
		options = client.RestoreOptions{FromCluster: origin, Force: true}
		flags += " --from-cluster " + wire.ShellWord(origin) + " --force"
	}
	restored, err := s.api.Restore(ctx, func() (io.ReadCloser, error) { return os.Open(file) }, options)
	if err != nil {
		return fmt.Errorf("restore %s: %w", file, err)
	}
	s.say("restored the snapshot, as with: ecpctl restore %s %s", wire.ShellWord(file), flags)
	if restored.Warning != "" {
		s.say("warning: %s", restored.Warning)
	}
	if restored.LostCAs != nil {
		for _, ca := range *restored.LostCAs {
			s.say("warning: the restore has destroyed the local CA %s, which the snapshot lacks", ca)
		}
	}
	if restored.Grants != nil {
		for _, g := range *restored.Grants {
			s.say("%s", advice.RestoredGrant(g))
		}
	}
	if restored.LostAgents != nil {
		for _, lost := range *restored.LostAgents {
			s.say("warning: %s", advice.LostAgents(lost))
		}
	}
	if restored.Paused == nil {
		return nil
	}
	for _, f := range *restored.Paused {
		resume := fmt.Sprintf("ecpctl --tenant %s rollout resume --fleet %s", f.Tenant, f.Fleet)
		if _, err := s.api.InTenant(f.Tenant).ResumeRollout(ctx, f.Fleet); err != nil {
			return fmt.Errorf("the rollout of fleet %s is still paused: %w; run: %s", f.Fleet, err, resume)
		}
		s.say("resumed the unfinished rollout of revision %d, as with: %s", f.Revision, resume)
	}
	return nil
}

// clusterOfSnapshot returns the ID of the cluster that has created a snapshot.
func clusterOfSnapshot(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	backup, err := fsm.ReadBackup(file)
	if err != nil {
		return "", err
	}
	return backup.Identity().GetClusterId(), nil
}
