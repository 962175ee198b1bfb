package apiclient

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror/verify"
)

func query(first, last geo.Offset, step uint64) api.DigestQuery {
	return api.DigestQuery{Stream: "ORDERS@us-east", Range: geo.Range{First: first, Last: last}, Step: step}
}

func foreign(t *testing.T, status int, body string) *Client {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(s.Close)
	return dial(t, s.URL)
}

func dial(t *testing.T, url string) *Client {
	t.Helper()
	c, err := NewClient(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestForeignServerIsDetected(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		body   string
	}{
		"a web page": {200, "<html>"}, "its error page": {502, "<html>"}, "a redirect": {302, ""},
		"another version": {200, `{"api":"v2"}`}, "a newer node": {404, `{"error":{"code":"unknown_version","message":"v2"}}`},
	} {
		if _, err := foreign(t, c.status, c.body).Status(t.Context(), api.ScopeAll); !errors.Is(err, api.ErrForeign) {
			t.Errorf("%s: %v", name, err)
		}
	}
	stretch := `{"first":1,"last":1024,"entries":1,"digest":"` + strings.Repeat("0", 32) + `"}` + "\n"
	for body, want := range map[string]error{
		"": api.ErrNoAnswer, stretch: api.ErrNoAnswer, stretch + "<html>\n": api.ErrForeign, `{"first":1,"digest":"zz"}`: api.ErrForeign,
		stretch + strings.Repeat("x", maxLine+1): api.ErrForeign, stretch + `{"done":tr`: api.ErrForeign,
		`{"error":{"code":"not_found","message":"gone"}}`: api.ErrNotFound,
	} {
		err := foreign(t, 200, body).Digests(t.Context(), query(1, 9, 1), func(verify.Stretch) error { return nil })
		if !errors.Is(err, want) {
			t.Errorf("%.60q: %v, want %v", body, err, want)
		}
	}
}

// The read timeout applies to the node, not to a slow caller.
func TestReadTimeoutExcludesCallerTime(t *testing.T) {
	var lines strings.Builder
	for offset := 1; offset <= 3000; offset++ {
		fmt.Fprintf(&lines, `{"first":%d,"last":%[1]d,"entries":1,"digest":"%032d"}`+"\n", offset, 0)
	}
	c := foreign(t, http.StatusOK, lines.String()+`{"done":true}`+"\n")
	c.readTimeout = 200 * time.Millisecond
	slow := func(s verify.Stretch) error {
		if s.Range.First == 1 {
			<-time.After(2 * c.readTimeout)
		}
		return nil
	}
	if err := c.Digests(t.Context(), query(1, 3000, 1), slow); err != nil { // larger than any buffer
		t.Errorf("a slow reader: %v", err)
	}
	stuck := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusOK)
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(stuck.Close)
	c = dial(t, stuck.URL)
	c.readTimeout = 50 * time.Millisecond
	if err := c.Digests(t.Context(), query(1, 9, 1), slow); !errors.Is(err, api.ErrNoAnswer) || !errors.Is(err, errReadTimeout) {
		t.Errorf("a node that stopped responding: %v", err)
	}
}

func FuzzDigestLine(f *testing.F) {
	f.Add([]byte(`{"first":1,"last":1024,"entries":3,"digest":"00112233445566778899aabbccddeeff"}`))
	f.Add([]byte(`{"done":true}`))
	f.Add([]byte(`{"error":{"code":"internal","message":"x"}}`))
	c, err := NewClient("127.0.0.1:1")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		yields := 0
		done, err := c.digestLine(line, func(verify.Stretch) error { yields++; return nil })
		if (done || err != nil) == (yields == 1) {
			t.Errorf("%q: done %v, error %v, %d stretches", line, done, err, yields)
		}
	})
}
