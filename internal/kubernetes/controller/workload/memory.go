package workload

import (
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
)

const (
	// resetPercent is the share of the memory limit at which bootstrap.yaml starts to reset streams.
	resetPercent = 64
	// defaultDrainTime is Envoy's.
	defaultDrainTime = 10 * time.Minute
)

// Memory has the settings of a pod that limit how often its listeners can be replaced.
type Memory struct {
	// Heap is the number of bytes that Envoy can use before it sheds load. It is 0 without a limit.
	Heap int64
	// DrainTime is how long Envoy keeps a replaced listener.
	DrainTime time.Duration
}

// MemoryOf reads the containers of a pod, which patches and manual edits may have changed.
func MemoryOf(containers []corev1.Container) Memory {
	i := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == "envoy" })
	if i < 0 {
		return Memory{}
	}
	envoy := containers[i]
	return Memory{
		Heap:      envoy.Resources.Limits.Memory().Value() / 100 * resetPercent,
		DrainTime: drainTime(slices.Concat(envoy.Command, envoy.Args)),
	}
}

func drainTime(args []string) time.Duration {
	words := strings.Fields(strings.Join(args, " ")) // Envoy accepts a flag and its value in one argument
	i := slices.Index(words, "--drain-time-s")
	if i < 0 || i == len(words)-1 {
		return defaultDrainTime
	}
	n, err := strconv.ParseUint(words[i+1], 10, 32)
	if err != nil {
		return defaultDrainTime
	}
	return time.Duration(n) * time.Second
}
