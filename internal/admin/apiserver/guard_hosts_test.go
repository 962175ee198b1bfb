package apiserver

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"geomq/geo/certs"
)

func TestHostNamesOfTheCertificateAreAccepted(t *testing.T) {
	files, err := certs.Create(t.TempDir(), "node", []string{"*.us-east.geomq.svc"})
	if err != nil {
		t.Fatal(err)
	}
	identity, err := certs.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{cfg: Config{Identity: identity, Names: []string{"us-east-1.example.com"}}}
	for host, want := range map[string]int{
		"us-east-1.example.com:8300":       http.StatusOK,
		"us-east-1.us-east.geomq.svc:8300": http.StatusOK,
		"us-east-1.us-east.geomq.svc":      http.StatusOK,
		"eu-west-1.eu-west.geomq.svc:8300": http.StatusMisdirectedRequest,
	} {
		response := httptest.NewRecorder()
		request := httptest.NewRequest(http.MethodGet, "https://"+host+"/healthz", nil)
		s.guard(http.HandlerFunc(serveHealth)).ServeHTTP(response, request)
		if response.Code != want {
			t.Errorf("%s: status %d, want %d", host, response.Code, want)
		}
	}
}
