package apiserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/mirror/verify"
)

var ordersLog = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

func digestsOf(first, last geo.Offset, step uint64) api.DigestQuery {
	return api.DigestQuery{Stream: "ORDERS@us-east", Range: geo.Range{First: first, Last: last}, Step: step}
}

func TestVerifyOverTheAPI(t *testing.T) {
	us, eu := orders("us-east", 3000), orders("eu-west", 2500)
	holders := []verify.Holder{dial(t, serve(t, us).URL()).Holder("us-east"), dial(t, serve(t, eu).URL()).Holder("eu-west")}
	report, err := verify.Verify(t.Context(), ordersLog, holders, nil)
	if err != nil || report.Outcome != verify.Clean || report.Entries != 2500 {
		t.Fatalf("%v %s", err, report)
	}
	e := eu.entries[2100]
	e.Body = []byte("x")
	eu.entries[2100] = e
	report, err = verify.Verify(t.Context(), ordersLog, holders, nil)
	if err != nil || report.Outcome != verify.Different || report.Differences[0].First != 2100 {
		t.Fatalf("%v %s", err, report)
	}
	if text, err := json.Marshal(report); err != nil || !bytes.Contains(text, []byte(`"outcome":"different"`)) {
		t.Errorf("%v %s", err, text)
	}
}

func TestHolderExplainsMissingLog(t *testing.T) {
	conflict, waiting := orders("eu-west", 5), orders("eu-west", 5)
	conflict.status.Logs[0].State, waiting.status.Logs[0].State = api.LogConflict, api.LogWaiting
	other, broken := orders("eu-west", 5), orders("eu-west", 5)
	other.status.Logs = nil
	broken.status.Logs[0].State, broken.status.Logs[0].Problem = api.LogWaiting, "its broker has not answered yet"
	for _, c := range []struct {
		node *node
		want error
		says string
	}{
		{conflict, api.ErrNotFound, "is not this log"}, {waiting, api.ErrNotReady, "eu-west has no copy of ORDERS@us-east yet; it creates one when"},
		{broken, api.ErrNotReady, "eu-west waits for ORDERS@us-east: its broker has not answered yet"},
		{other, api.ErrNotFound, "does not hold"}, {orders("ap-south", 5), api.ErrForeign, "it is in ap-south"},
	} {
		_, err := dial(t, serve(t, c.node).URL()).Holder("eu-west").Extent(t.Context(), ordersLog)
		if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%v, want %v, and %q", err, c.want, c.says)
		}
	}
}

func TestTruncatedDigestsAreDetected(t *testing.T) {
	failing := orders("us-east", 3000)
	failing.failAt = 2000
	server := serve(t, failing)
	got := 0
	err := dial(t, server.URL()).Digests(t.Context(), digestsOf(1, 3000, 1024), func(verify.Stretch) error { got++; return nil })
	var result *apiclient.Error
	if !errors.As(err, &result) || got != 1 || !strings.Contains(err.Error(), errDisk.Error()) {
		t.Errorf("after the first line: %v after %d ranges", err, got)
	}
	failing.failAt = 1
	if code, body := fetch(t, server, "GET", "/api/v1/digests?stream=ORDERS@us-east", ""); code != 500 {
		t.Errorf("before the first line: %d %s", code, body)
	}
	if _, body := fetch(t, serve(t, orders("us-east", 0)), "GET", "/api/v1/digests?stream=ORDERS@us-east", ""); body != "{\"done\":true}\n" {
		t.Errorf("an empty log: %q", body)
	}
}

func TestDigestsReturnsYieldError(t *testing.T) {
	stop := errors.New("seen enough")
	err := dial(t, serve(t, orders("us-east", 3000)).URL()).Digests(t.Context(), digestsOf(1, 3000, 1), func(verify.Stretch) error { return stop })
	if err != stop {
		t.Errorf("%v", err)
	}
}

func TestEntryArrivesByteForByte(t *testing.T) {
	b := orders("us-east", 3)
	b.entries[2] = entry.Entry{Offset: 2, Time: 1700000000123456789, Subject: []byte("orders.x"), Header: []byte("NATS/1.0\r\nA: \xff\r\n\r\n"), Body: []byte{0, 255, 10}}
	c := dial(t, serve(t, b).URL())
	want := b.entries[2]
	got, err := c.Entry(t.Context(), "ORDERS@us-east", 2)
	if err != nil || !bytes.Equal(got.Body, want.Body) || !bytes.Equal(got.Header, want.Header) || got.Time.UnixNano() != want.Time {
		t.Errorf("%v %+v", err, got)
	}
	if got.Digest != api.ViewEntry("", &want).Digest || len(got.Digest) != 32 {
		t.Errorf("digest %s", got.Digest)
	}
	if plain, err := c.Entry(t.Context(), "ORDERS@us-east", 1); err != nil || plain.Header != nil {
		t.Errorf("an empty header was decoded as %q, %v", plain.Header, err)
	}
	if _, err := c.Entry(t.Context(), "ORDERS@us-east", 9); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("%v", err)
	}
}

// foreign returns a client for a server that always responds with status and body.
func foreign(t *testing.T, status int, body string) *apiclient.Client {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(s.Close)
	return dial(t, s.URL)
}

func TestUnreachableNodeErrors(t *testing.T) {
	closed, err := New(configOf(orders("us-east", 1)))
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	_, err = dial(t, closed.URL()).Status(t.Context(), api.ScopeLocal)
	want := "connection refused at " + closed.URL() + ": is a node running? start one with `geomq dev`, or specify another with --admin"
	if !errors.Is(err, api.ErrNoAnswer) || err.Error() != want {
		t.Errorf("%v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50e6)
	defer cancel()
	if _, err := dial(t, blackHole(t)).Status(ctx, api.ScopeLocal); !errors.Is(err, api.ErrNoAnswer) || !strings.Contains(err.Error(), "did not respond in time") {
		t.Errorf("%v", err)
	}
	for _, base := range []string{"", "ftp://x", "http://", "http://a b"} {
		if _, err := apiclient.NewClient(base); !errors.Is(err, api.ErrBadRequest) {
			t.Errorf("%q: %v", base, err)
		}
	}
	if c, err := apiclient.NewClient("127.0.0.1:8300"); err != nil || c.URL() != "http://127.0.0.1:8300" {
		t.Errorf("%v", err)
	}
}

func TestRedirectIsNotFollowed(t *testing.T) {
	node := serve(t, orders("us-east", 1))
	s := httptest.NewServer(http.RedirectHandler(node.URL()+"/api/v1/status", http.StatusFound))
	t.Cleanup(s.Close)
	if _, err := dial(t, s.URL).Status(t.Context(), api.ScopeLocal); !errors.Is(err, api.ErrForeign) {
		t.Errorf("%v", err)
	}
}
