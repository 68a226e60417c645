package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// installation is the part of a release that existed before create-keys was started.
type installation struct {
	// nodes is the pod spec with which the nodes run; nil if they have never run.
	nodes map[string]any
	// hasData is true if the first node's volume may have data.
	hasData bool
}

// readInstallation also works if the new StatefulSet has already been applied, because kubectl
// applies it together with the Job.
func (k *keyCreator) readInstallation(ctx context.Context) (installation, error) {
	set, setErr := k.find(ctx, "apps", "statefulsets", k.name)
	pod, podErr := k.find(ctx, "", "pods", k.name+"-0")
	claim, claimErr := k.find(ctx, "", "persistentvolumeclaims", "data-"+k.name+"-0")
	if err := errors.Join(setErr, podErr, claimErr); err != nil {
		return installation{}, err
	}
	found := installation{hasData: claim != nil}
	switch {
	case pod != nil && !isPending(pod):
		// A rolling update replaces this pod last, so it has the previous settings.
		found.nodes, _, _ = unstructured.NestedMap(pod.Object, "spec")
	case set == nil:
	case neverStarted(set, pod, claim):
		found.hasData = false
	default:
		found.nodes, _, _ = unstructured.NestedMap(set.Object, "spec", "template", "spec")
	}
	return found, nil
}

// find returns nil if the object does not exist.
func (k *keyCreator) find(ctx context.Context, group, resource, name string) (*unstructured.Unstructured, error) {
	kind := schema.GroupVersionResource{Group: group, Version: "v1", Resource: resource}
	object, err := k.client.Resource(kind).Namespace(k.namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("read %s/%s: %w", resource, name, err)
	}
	return object, nil
}

func isPending(pod *unstructured.Unstructured) bool {
	phase, _, _ := unstructured.NestedString(pod.Object, "status", "phase")
	return phase == "Pending"
}

// neverStarted reports whether a StatefulSet still waits for its very first pod, on a new volume.
// The pod is pending or nil.
func neverStarted(set, pod, claim *unstructured.Unstructured) bool {
	if ready, _, _ := unstructured.NestedInt64(set.Object, "status", "readyReplicas"); ready > 0 {
		return false
	}
	if pod == nil || claim == nil {
		return claim == nil
	}
	created := set.GetCreationTimestamp().Time
	newVolume := !claim.GetCreationTimestamp().Time.Before(created)
	// Kubernetes creates the first pod right after the StatefulSet. A later one is a replacement.
	firstPod := pod.GetCreationTimestamp().Sub(created) < time.Minute
	return newVolume && firstPod
}

// hasVolume reports whether the nodes have one of the volumes in the chart's statefulset.yaml.
func (i installation) hasVolume(name string) bool {
	return slices.Contains(stringsAt(i.nodes, "volumes", "name"), name)
}

func (i installation) usesSecret(name string) bool {
	return slices.Contains(slices.Concat(
		stringsAt(i.nodes, "containers", "envFrom", "secretRef", "name"),
		stringsAt(i.nodes, "volumes", "secret", "secretName"),
		stringsAt(i.nodes, "volumes", "projected", "sources", "secret", "name"),
	), name)
}

// stringsAt returns the strings at a path in decoded JSON, from every element of the lists on the way.
func stringsAt(value any, path ...string) []string {
	var found []string
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			found = append(found, stringsAt(element, path...)...)
		}
	case map[string]any:
		if len(path) > 0 {
			found = stringsAt(value[path[0]], path[1:]...)
		}
	case string:
		found = []string{value}
	}
	return found
}

// checkNoSwitch stands in for the chart's own checks, which need a tool that queries the cluster.
func (k *keyCreator) checkNoSwitch(installed installation) error {
	dialsTLS := k.peerTLS == "dial" || k.peerTLS == "only"
	if dialsTLS && installed.nodes != nil && !installed.hasVolume("identity") {
		return fmt.Errorf(`the nodes of %s run without TLS, and could not reach a node with identity.peerTLS=%s
To stay without TLS, pass the chart's values-plaintext.yaml before your own values, or apply deploy/k8s-plaintext instead of deploy/k8s.
To enable mTLS, first set identity.peerTLS and identity.xdsTLS to accept; see docs/deploy/helm.md`, k.name, k.peerTLS)
	}
	if k.selfIssued && installed.hasVolume("certificate") {
		return fmt.Errorf(`the nodes of %s have certificates from cert-manager, and would not trust another CA
To keep cert-manager, pass the chart's values-plaintext.yaml before your own values, which must set identity.enabled`, k.name)
	}
	return nil
}

// checkNotLost fails if a missing Secret may have existed before, so that a new one would not work.
func (k *keyCreator) checkNotLost(installed installation, missing keySecret) error {
	name := k.name + "-" + missing.suffix
	isEncryptionKey := missing.suffix == encryptionKeySuffix
	var evidence string
	switch {
	case installed.usesSecret(name):
		evidence = fmt.Sprintf("the StatefulSet %s uses the Secret %s, which is missing", k.name, name)
	case installed.nodes == nil && installed.hasData:
		evidence = fmt.Sprintf("the volume claim data-%s-0 exists, but the Secret %s does not", k.name, name)
	case isEncryptionKey && installed.hasVolume("keys"):
		return fmt.Errorf("the nodes of %s have an encryption key in another Secret, and a new key cannot decrypt stored "+
			"secrets; name that Secret in secretsKey.existingSecret", k.name)
	default:
		return nil
	}

	harm := "nothing would trust a new one"
	create := "Without a backup, create the Secret yourself; see docs/security/keys.md."
	if isEncryptionKey {
		harm = "a new key cannot decrypt stored secrets"
		create = fmt.Sprintf(`If the cluster never had this key, or you will store all its secrets again, create one:
  kubectl -n %[1]s create secret generic %[2]s --from-literal=keys="$(openssl rand -base64 32)"
  kubectl -n %[1]s label secret %[2]s ecp.internal/generated-by=%[3]s`, k.namespace, name, k.name)
	}
	return fmt.Errorf(`%s, and %s
Restore the Secret from your backup, and try again:
  kubectl -n %s create -f BACKUP
%s
If the nodes have no data to keep, delete the StatefulSet and its volume claims, and install again`, evidence, harm, k.namespace, create)
}
