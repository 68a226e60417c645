package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// GatewayAPIDefinitions returns the files with the CRDs of the pinned Gateway API. The channel is
// "standard" or "experimental".
func GatewayAPIDefinitions(ctx context.Context, channel string) ([]string, error) {
	module, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "sigs.k8s.io/gateway-api").Output()
	if err != nil {
		return nil, fmt.Errorf("find the Gateway API module: %w", err)
	}
	var definitions []string
	dir := filepath.Join(strings.TrimSpace(string(module)), "config/crd", channel)
	files, _ := filepath.Glob(filepath.Join(dir, "gateway.networking.k8s.io_*.yaml")) // a valid pattern
	for _, file := range files {
		if !strings.Contains(filepath.Base(file), "_vap_") { // an admission policy
			definitions = append(definitions, file)
		}
	}
	if definitions == nil {
		return nil, errors.New("the Gateway API module has not been downloaded; run `go mod download`")
	}
	return definitions, nil
}

// InstallGatewayAPI creates the CRDs from [GatewayAPIDefinitions], and waits until they are served.
func (k *Kubernetes) InstallGatewayAPI(ctx context.Context, definitions []string) error {
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	for _, file := range definitions {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		_, err = k.Do(ctx, http.MethodPost, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "application/yaml", string(text))
		if err != nil {
			return err
		}
	}
	for _, file := range definitions {
		_, resource, _ := strings.Cut(strings.TrimSuffix(filepath.Base(file), ".yaml"), "_")
		if err := k.WaitUntil(ctx, func(ctx context.Context) bool {
			_, err := k.Do(ctx, http.MethodGet, "/apis/gateway.networking.k8s.io/v1/"+resource, "", "")
			return err == nil
		}); err != nil {
			return fmt.Errorf("wait for %s: %w", resource, err)
		}
	}
	return nil
}

// Do sends a request with full permissions, and returns the body of a successful response.
func (k *Kubernetes) Do(ctx context.Context, method, path, mediaType, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, k.URL+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+k.Token)
	request.Header.Set("Content-Type", mediaType)
	response, err := k.Client.Transport.RoundTrip(request) // the client's time limit is too short for a busy machine
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, path, err)
	}
	defer response.Body.Close()
	out, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, out)
	}
	return out, err
}
