//go:build linux

package emulator

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
)

// environment has the values of a container's variables, by name.
type environment map[string]string

var reference = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// expand replaces $(NAME) if the variable exists, and $$ with $.
func (e environment) expand(text string) string {
	return reference.ReplaceAllStringFunc(text, func(match string) string {
		if match == "$$" {
			return "$"
		}
		if value, ok := e[match[2:len(match)-1]]; ok {
			return value
		}
		return match
	})
}

func (c *container) environment() (environment, error) {
	env := environment{"PATH": "/:/usr/bin:/bin", "KUBERNETES_SERVICE_HOST": hostIP, "KUBERNETES_SERVICE_PORT": "443"}
	for _, from := range c.EnvFrom {
		var data map[string]string
		var err error
		if from.SecretRef != nil {
			data, err = c.pod.secret(from.SecretRef.Name, from.SecretRef.Optional)
		} else {
			data, err = c.pod.configMap(from.ConfigMapRef.Name, from.ConfigMapRef.Optional)
		}
		if err != nil {
			return nil, err
		}
		maps.Copy(env, data)
	}
	for _, v := range c.Env {
		if err := c.set(env, v); err != nil {
			return nil, fmt.Errorf("variable %s: %w", v.Name, err)
		}
	}
	return env, nil
}

func (c *container) set(env environment, v corev1.EnvVar) (err error) {
	var data map[string]string
	var key string
	var optional *bool
	switch from := v.ValueFrom; {
	case from == nil:
		env[v.Name] = env.expand(v.Value)
		return nil
	case from.FieldRef != nil:
		env[v.Name], err = c.pod.field(from.FieldRef.FieldPath)
		return err
	case from.ResourceFieldRef != nil:
		env[v.Name] = c.resource(from.ResourceFieldRef)
		return nil
	case from.SecretKeyRef != nil:
		key, optional = from.SecretKeyRef.Key, from.SecretKeyRef.Optional
		data, err = c.pod.secret(from.SecretKeyRef.Name, optional)
	default:
		key, optional = from.ConfigMapKeyRef.Key, from.ConfigMapKeyRef.Optional
		data, err = c.pod.configMap(from.ConfigMapKeyRef.Name, optional)
	}
	if value, ok := data[key]; ok {
		env[v.Name] = value
	} else if err == nil && !isTrue(optional) {
		err = fmt.Errorf("the key %s is missing", key)
	}
	return err
}

// resource returns a request or a limit. The default limit is the size of a node.
func (c *container) resource(selector *corev1.ResourceFieldSelector) string {
	kind, name, _ := strings.Cut(selector.Resource, ".")
	amount := c.Resources.Requests[corev1.ResourceName(name)]
	if kind == "limits" {
		if amount = c.Resources.Limits[corev1.ResourceName(name)]; amount.IsZero() {
			amount = resource.MustParse(cmp.Or(map[string]string{"cpu": "2"}[name], "8Gi"))
		}
	}
	divisor := cmp.Or(selector.Divisor.MilliValue(), 1000)
	return strconv.FormatInt((amount.MilliValue()+divisor-1)/divisor, 10)
}

// field implements the downward API.
func (p *Pod) field(path string) (string, error) {
	if key, ok := strings.CutPrefix(path, "metadata.labels['"); ok {
		return p.Labels[strings.TrimSuffix(key, "']")], nil
	}
	value, ok := map[string]string{
		"metadata.name": p.Name, "metadata.namespace": p.Namespace, "spec.nodeName": p.Spec.NodeName, "status.podIP": p.IP,
	}[path]
	if !ok {
		return "", fmt.Errorf("the emulator does not know the field %s", path)
	}
	return value, nil
}

func (p *Pod) configMap(name string, optional *bool) (map[string]string, error) {
	found := lookup[corev1.ConfigMap](p.cluster.configMaps, p.Namespace, name)
	if found == nil {
		return nil, missing("configmaps", name, optional)
	}
	return found.Data, nil
}

func (p *Pod) secret(name string, optional *bool) (map[string]string, error) {
	found := lookup[corev1.Secret](p.cluster.secrets, p.Namespace, name)
	if found == nil {
		return nil, missing("secrets", name, optional)
	}
	data := map[string]string{}
	for key, value := range found.Data {
		data[key] = string(value)
	}
	return data, nil
}

func missing(resource, name string, optional *bool) error {
	if isTrue(optional) {
		return nil
	}
	return apierrors.NewNotFound(corev1.Resource(resource), name)
}

func isTrue(b *bool) bool { return b != nil && *b }
