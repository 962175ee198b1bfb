package apiserver

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// remoteListener claims an address beyond loopback.
type remoteListener struct{ net.Listener }

func (remoteListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 8300} }

func TestOnlyAdministratorsFetchProfiles(t *testing.T) {
	echoName := func(name string) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) })
	}
	cfg := Config{Listen: "127.0.0.1:0", Backend: orders("us-east", 5), Profiles: echoName}
	newTestUsers(t, false, allRoles).configure(&cfg)
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.listener = remoteListener{s.listener}

	for _, user := range []string{"", "app", "viewer", "operator", "root"} {
		request := httptest.NewRequest(http.MethodGet, "http://127.0.0.1/debug/pprof/heap", nil)
		request.RemoteAddr = "127.0.0.1:5000"
		if user != "" {
			request.SetBasicAuth(user, user)
		}
		response := httptest.NewRecorder()
		s.http.Handler.ServeHTTP(response, request)

		want := http.StatusForbidden
		if user == "root" {
			want = http.StatusOK
		}
		served := response.Body.String() == "heap"
		if response.Code != want || served != (user == "root") {
			t.Errorf("user %q: got %d %s, want %d", user, response.Code, response.Body, want)
		}
	}
}
