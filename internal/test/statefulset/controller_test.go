//go:build full

package statefulset

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
)

// sync is one pass of the controller. It creates missing pods and deletes surplus
// ones. It replaces the highest pod with an old revision once all pods above it
// are available.
func (s *set) sync(running *sync.WaitGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, p := range s.pods {
		select {
		case <-p.gone:
			delete(s.pods, i)
			if keep := s.objects.set.Spec.PersistentVolumeClaimRetentionPolicy; i >= s.replicas && keep != nil &&
				keep.WhenScaled == appsv1.DeletePersistentVolumeClaimRetentionPolicyType {
				s.note(s.wipe(p))
			}
		default:
		}
	}
	ordered := s.objects.set.Spec.PodManagementPolicy != appsv1.ParallelPodManagement
	long := time.Duration(s.objects.set.Spec.MinReadySeconds) * time.Second
	for i := range s.replicas {
		p := s.pods[i]
		if p == nil {
			s.create(i, running)
		}
		if ordered && (p == nil || !p.available(long)) {
			return
		}
	}
	for _, i := range slices.Backward(slices.Sorted(maps.Keys(s.pods))) {
		p := s.pods[i]
		if i < s.replicas {
			break
		}
		if !p.terminating() {
			p.remove(p.grace())
		}
		if ordered {
			return
		}
	}
	s.replace(long)
}

// replace does the next step of a rolling update, like Kubernetes before version
// 1.37. From 1.37 on, pods of the old revision that are unavailable are replaced
// first, all at once. scripts/rolling-update.sh works with both.
func (s *set) replace(long time.Duration) {
	if s.objects.set.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType {
		return
	}
	for i := s.replicas - 1; i >= s.partition; i-- {
		p := s.pods[i]
		if p == nil {
			return
		}
		if p.revision != s.update && !p.terminating() {
			p.remove(p.grace())
			return
		}
		if !p.available(long) {
			return
		}
	}
	if s.partition == 0 {
		s.current = s.update
	}
}

// create must be called with the lock held.
func (s *set) create(i int, running *sync.WaitGroup) {
	revision := s.update
	if i < s.partition {
		revision = s.current
	}
	p, err := s.newPod(i, revision)
	if err != nil {
		s.note(err)
		return
	}
	s.pods[i] = p
	s.trace.Note("%s (%s): created, revision %s", p.name, p.ip, p.revision)
	running.Go(p.run)
}

// done returns how many pods are in the wanted state, and no error once the whole set is.
func (s *set) done() (pods int, err error) {
	long := time.Duration(s.objects.set.Spec.MinReadySeconds) * time.Second
	all := s.all()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(all) != s.replicas {
		err = fmt.Errorf("there are %d pods, want %d", len(all), s.replicas)
	}
	for i, p := range all {
		switch {
		case p.ordinal != i || !p.available(long):
			err = fmt.Errorf("%s is not available", p.name)
		case i >= s.partition && p.revision != s.update:
			err = fmt.Errorf("%s has revision %s, want %s", p.name, p.revision, s.update)
		default:
			pods++
		}
	}
	return pods, err
}
