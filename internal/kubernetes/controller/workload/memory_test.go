package workload

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

func TestMemoryOf(t *testing.T) {
	pod := []corev1.Container{{Name: "sidecar"}, containerOf(t, example())}
	if got := MemoryOf(pod); got.Heap>>20 != 327 || got.DrainTime != 10*time.Minute {
		t.Errorf("got %+v by default", got)
	}
	pod[1].Args = append(pod[1].Args, "--drain-time-s", "30")
	pod[1].Resources.Limits = nil
	if got := MemoryOf(pod); got != (Memory{DrainTime: 30 * time.Second}) {
		t.Errorf("got %+v with a drain time and without a limit", got)
	}
	if !strings.Contains(string(additions), fmt.Sprintf("scaling_threshold: 0.%d,", resetPercent)) {
		t.Error("resetPercent differs from the bootstrap")
	}
}

func FuzzDrainTime(f *testing.F) {
	for _, value := range []string{"", "-1", "4294967295", "99999999999", "$(DRAIN)"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if got := drainTime([]string{"--drain-time-s", value}); got < 0 {
			t.Errorf("got %v", got)
		}
	})
}
