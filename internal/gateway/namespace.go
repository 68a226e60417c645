package gateway

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
)

// namespaceSelector says from which namespaces routes or ListenerSets may attach.
type namespaceSelector struct {
	from     gatewayv1.FromNamespaces
	own      string
	selector labels.Selector
}

// newNamespaceSelector returns a selector that selects nothing if it also returns an error.
func newNamespaceSelector(own string, from gatewayv1.FromNamespaces, s *metav1.LabelSelector) (namespaceSelector, error) {
	if from != gatewayv1.NamespacesFromSelector {
		return namespaceSelector{from: from, own: own}, nil
	}
	selector, err := metav1.LabelSelectorAsSelector(s)
	if err != nil {
		return namespaceSelector{from: gatewayv1.NamespacesFromNone}, err
	}
	return namespaceSelector{from: from, selector: selector}, nil
}

// selects reports whether a namespace is selected. As in Kubernetes, every namespace has its name as
// a label, so selecting by name needs no Namespace document.
func (b *builder) selects(s namespaceSelector, namespace string) bool {
	switch s.from {
	case gatewayv1.NamespacesFromAll:
		return true
	case gatewayv1.NamespacesFromSame:
		return namespace == s.own
	case gatewayv1.NamespacesFromSelector:
		return s.selector.Matches(b.labelsOf(namespace))
	}
	return false
}

func (b *builder) labelsOf(namespace string) labels.Set {
	if b.labels[namespace] == nil {
		set := labels.Set{}
		if doc := b.byID[wire.DocumentID("Namespace", "", namespace)]; doc != nil {
			maps.Copy(set, doc.Object.GetLabels())
		}
		set[corev1.LabelMetadataName] = namespace
		b.labels[namespace] = set
	}
	return b.labels[namespace]
}
