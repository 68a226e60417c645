package controller

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// The cache has only the metadata of ConfigMaps, so that those which no Gateway uses cost no memory.

// configMapContent is the typed field of a cached ConfigMap. It is empty until a fleet needs that version.
type configMapContent = atomic.Pointer[object]

// readConfigMap returns a cached ConfigMap with its document, or nil if it has been deleted. It retries
// until the term ends, when nothing can be written: a failure must not look like a deletion.
func (l *leader) readConfigMap(ctx context.Context, o *object) *object {
	content := typed[*configMapContent](o)
	for delay := minRetry; content.Load() == nil && ctx.Err() == nil; delay = min(2*delay, maxRetry) {
		// Unlike a get, a list needs no permission that the watch does not.
		list, err := send[corev1.ConfigMapList](ctx, l.kube.core.Get().Namespace(o.Namespace).Resource("configmaps").
			Param("fieldSelector", "metadata.name="+o.Name).Timeout(maxRequest))
		switch {
		case err != nil:
			l.Log.Warn("cannot read a ConfigMap; retrying", "object", o.id, "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(delay):
			}
		case len(list.Items) == 0:
			return nil
		default:
			content.Store(fromConfigMap(&list.Items[0]))
		}
	}
	return content.Load()
}

func fromConfigMap(c *corev1.ConfigMap) *object {
	o, data := newObject(kindConfigMap, c), fields{}
	for _, key := range []string{"ca.crt", policyapi.BodyKey} {
		// Documents are not encrypted, so a key that was pasted in by accident must stay out.
		if value := c.Data[key]; value != "" && !strings.Contains(value, "PRIVATE KEY") {
			data[key] = value
		}
	}
	if len(data) > 0 {
		o.setDocument("v1", fields{}, fields{"data": data})
	}
	return o
}
