package apiclient

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// A gateway authorizes its own requests to the addresses that it has discovered.
func TestAuthorizeSendsNoPasswordInPlaintextToAnotherMachine(t *testing.T) {
	for url, want := range map[string]bool{"https://10.0.0.5:8300/readyz": true, "http://127.0.0.1:8300/readyz": true, "http://10.0.0.5:8300/readyz": false} {
		r := httptest.NewRequest(http.MethodGet, url, nil)
		err := Login{User: "gateway", Password: "secret"}.Authorize(r)
		if _, _, sent := r.BasicAuth(); err != nil || sent != want {
			t.Errorf("%s: the password is sent: %v, %v", url, sent, err)
		}
	}
}
