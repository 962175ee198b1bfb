package apiserver

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"
)

// remoteListener claims an address beyond loopback.
type remoteListener struct{ net.Listener }

func (remoteListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 8300} }

func TestOnlyAdministratorsFetchProfiles(t *testing.T) {
	cfg := configOf(orders("us-east", 5))
	newTestUsers(t, false, allRoles).configure(&cfg)
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.listener = remoteListener{s.listener}

	for _, user := range []string{"", "app", "viewer", "operator", "root"} {
		request := httptest.NewRequest(http.MethodGet, "http://127.0.0.1/debug/pprof/heap?debug=1", nil)
		request.RemoteAddr = "127.0.0.1:5000"
		if user != "" {
			request.SetBasicAuth(user, user)
		}
		response := httptest.NewRecorder()
		s.http.Handler.ServeHTTP(response, request)

		want := http.StatusForbidden
		switch user {
		case "":
			want = http.StatusUnauthorized
		case "root":
			want = http.StatusOK
		}
		served := strings.HasPrefix(response.Body.String(), "heap profile")
		if response.Code != want || served != (user == "root") {
			t.Errorf("user %q: got %d %s, want %d", user, response.Code, response.Body, want)
		}
	}
}

func TestProfilesOutlastTheWriteTimeoutAndOmitTheCommandLine(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		profileHandler(path.Base(r.URL.Path)).ServeHTTP(w, r)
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
