package requestlog

import "testing"

func TestInterruptedUpload(t *testing.T) {
	for backend, want := range map[string]bool{"": false, "an address": true} {
		o, _ := outcomeOf(&record{status: 413, details: []byte("request_payload_too_large"), backend: []byte(backend)})
		if o.has(isInterrupted) != want {
			t.Errorf("the backend %q gives %+v", backend, o)
		}
	}
}
