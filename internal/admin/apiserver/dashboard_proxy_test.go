package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"geomq/internal/admin/apiclient"
)

func TestDashboardProxyRequiresKey(t *testing.T) {
	node := serve(t, orders("us-east", 5)).URL()
	at, lost := "http://127.0.0.1:1", ""
	proxy := httptest.NewServer(apiclient.Login{}.Forward("secret", nil, func() string { return at }, func(url string) { lost = url }))
	defer proxy.Close()
	get := func(path string, change func(*http.Request)) (int, string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, proxy.URL+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		change(request)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode, string(body)
	}
	plain := func(*http.Request) {}
	for _, path := range []string{"/", "/guess/", "/api/v1/status", "/secret"} {
		if code, body := get(path, plain); code != http.StatusForbidden || !strings.Contains(body, "geomq dashboard printed") {
			t.Errorf("%s without the key: %d %s", path, code, body)
		}
	}
	if code, _ := get("/secret/", plain); code != http.StatusBadGateway || lost != at {
		t.Errorf("%d, and %q is gone", code, lost)
	}
	at = node // another one
	if code, body := get("/secret/", plain); code != http.StatusOK || !strings.Contains(body, "<title>geomq</title>") {
		t.Errorf("the page: %d %.100s", code, body)
	}
	if code, body := get("/secret/api/v1/status", plain); code != http.StatusOK || !strings.Contains(body, "ORDERS@us-east") {
		t.Errorf("the status: %d %.100s", code, body)
	}
	for what, change := range map[string]func(*http.Request){
		"another page": func(r *http.Request) { r.Header.Set("Origin", "http://evil.example") },
		"another name": func(r *http.Request) { r.Host = "evil.example" },
	} {
		if code, _ := get("/secret/api/v1/status", change); code != http.StatusForbidden {
			t.Errorf("%s: %d", what, code)
		}
	}
}
