package controller

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"
)

func TestExpiredListIsNotTakenForComplete(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		body := `{"apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadataList", "metadata": {"continue": "next"}, "items": [{}]}`
		if r.URL.Query().Has("continue") {
			w.WriteHeader(http.StatusGone)
			body = `{"apiVersion": "v1", "kind": "Status", "status": "Failure", "reason": "Expired", "code": 410}`
		}
		_, _ = io.WriteString(w, body)
	}))
	defer server.Close()
	kube, err := newKubernetes(&rest.Config{Host: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	source := metadataSource(kube.metadata, resources[kindConfigMap])
	if _, _, err := pager.New(source.ListWithContext).List(t.Context(), metav1.ListOptions{}); err == nil {
		t.Error("the first page has become the whole list")
	}
}
