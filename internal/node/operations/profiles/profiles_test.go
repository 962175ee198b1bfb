package profiles

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"
)

func TestProfilesOutlastTheWriteTimeoutAndOmitTheCommandLine(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		Handler(path.Base(r.URL.Path)).ServeHTTP(w, r)
	}))
	server.Config.WriteTimeout = 1900 * time.Millisecond
	server.Start()
	defer server.Close()

	const gzipMagic = "\x1f\x8b"
	for _, c := range []struct {
		request string
		status  int
		prefix  string
	}{
		{"profile?seconds=2", http.StatusOK, gzipMagic},
		{"heap", http.StatusOK, gzipMagic},
		{"goroutine?debug=1", http.StatusOK, "goroutine profile:"},
		{"trace?seconds=0.01", http.StatusOK, "go 1."},
		{"cmdline", http.StatusNotFound, "Unknown profile"},
	} {
		response, err := server.Client().Get(server.URL + "/" + c.request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != c.status || !strings.HasPrefix(string(body), c.prefix) {
			t.Errorf("%s: got status %d, body %.40q and error %v; want %d and %q", c.request, response.StatusCode, body, err, c.status, c.prefix)
		}
	}
}
