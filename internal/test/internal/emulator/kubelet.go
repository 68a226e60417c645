//go:build linux

package emulator

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// nodes is the number of nodes. Each is in a zone of its own.
	nodes       = 3
	kubeletPort = 10250
)

func nodeName(i int) string { return "node-" + strconv.Itoa(i) }

// registerNodes creates the nodes, and starts the server from which the API server reads pod logs.
// That server always returns the whole log of all the pod's containers.
func (c *Cluster) registerNodes(ctx context.Context) error {
	listener, err := net.Listen("tcp", net.JoinHostPort(hostIP, strconv.Itoa(kubeletPort)))
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /containerLogs/{namespace}/{pod}/{container}", func(w http.ResponseWriter, r *http.Request) {
		if pod := c.Pod(r.PathValue("namespace"), r.PathValue("pod")); pod != nil {
			http.ServeFile(w, r, pod.logFile)
		} else {
			http.NotFound(w, r)
		}
	})
	(&httptest.Server{Listener: listener, Config: &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}}).StartTLS()

	for i := range nodes {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{
			Name:   nodeName(i),
			Labels: map[string]string{corev1.LabelHostname: nodeName(i), corev1.LabelTopologyZone: fmt.Sprint("zone-", i)},
		}}
		node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: hostIP}}
		node.Status.DaemonEndpoints.KubeletEndpoint.Port = kubeletPort
		node.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		if _, err := c.client.CoreV1().Nodes().Create(ctx, node, metav1.CreateOptions{}); err != nil {
			return err
		}
	}
	return nil
}

// syncPods schedules and starts new pods, and terminates deleted ones.
func (c *Cluster) syncPods(ctx context.Context) (err error) {
	for _, pod := range list[corev1.Pod](c.pods) {
		if pod.Spec.NodeName != "" {
			err = errors.Join(err, c.startPod(ctx, pod))
			continue
		}
		binding := &corev1.Binding{
			ObjectMeta: metav1.ObjectMeta{Name: pod.Name, UID: pod.UID},
			Target:     corev1.ObjectReference{Kind: "Node", Name: nodeName(rand.N(nodes))},
		}
		err = errors.Join(err, ignoreStale(c.client.CoreV1().Pods(pod.Namespace).Bind(ctx, binding, metav1.CreateOptions{})))
	}
	for _, p := range c.Pods("") {
		if pod := lookup[corev1.Pod](c.pods, p.Namespace, p.Name); pod == nil || pod.UID != p.UID || pod.DeletionTimestamp != nil {
			p.terminate()
		}
	}
	return err
}

// startPod starts a pod, unless it has been started before.
func (c *Cluster) startPod(ctx context.Context, pod *corev1.Pod) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.started[pod.UID] != nil {
		return nil
	}
	p := &Pod{
		Pod: pod, cluster: c, volumes: map[string]*volume{}, dir: filepath.Join(c.scratch, string(pod.UID)),
		logFile: filepath.Join(c.options.Dir, "logs", fmt.Sprintf("%s.%s.%.8s.log", pod.Namespace, pod.Name, pod.UID)),
	}
	if p.host, p.IP, err = c.network.addPod(); err != nil {
		return err
	}
	var running context.Context
	running, p.terminate = context.WithCancel(ctx)
	c.started[pod.UID] = p
	c.group.Go(func() { p.run(ctx, running) })
	return nil
}

// Pods returns all pods that were ever started and whose names have the prefix.
func (c *Cluster) Pods(prefix string) []*Pod {
	c.mu.Lock()
	defer c.mu.Unlock()
	var found []*Pod
	for _, p := range c.started {
		if strings.HasPrefix(p.Name, prefix) {
			found = append(found, p)
		}
	}
	return found
}

// Pod returns the pod that currently has a name, or nil if it has not been started.
func (c *Cluster) Pod(namespace, name string) *Pod {
	pod := lookup[corev1.Pod](c.pods, namespace, name)
	if pod == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.started[pod.UID]
}
