package alerts

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// message contains markup that must not be interpreted.
var message = Message{
	At: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Region: "eu-west", Node: "eu-west-1",
	Alerts: []Alert{
		{ID: "link/ap-south/ORDERS@us-east", Problem: api.Problem{Kind: api.ProblemLink, Grave: true, Region: "ap-south", Log: "ORDERS@us-east", Text: `it has stopped: <!channel> & <@all>`}},
		{ID: "disk/us-east/n1", Resolved: true, Problem: api.Problem{Kind: api.ProblemDisk, Grave: true, Region: "us-east", Text: "its disk is full"}},
	},
}

const token = "b1946ac92492d2347c6235b4d2611184"

// webhook starts a loopback server with the given handler.
func webhook(t *testing.T, answer func(w http.ResponseWriter, r *http.Request, body string)) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method != http.MethodPost || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s, %v", r.Method, r.Header)
		}
		answer(w, r, string(body))
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestEachServiceGetsItsFormat(t *testing.T) {
	const text = `geomq\nNeeds attention:\n- it has stopped: <!channel> & <@all>\nResolved:\n- its disk is full\n(eu-west-1 of eu-west, 03:04:05 UTC)`
	for format, want := range map[configs.AlertFormat]string{
		configs.AlertDingTalk: `{"msgtype":"text","text":{"content":"` + text + `"}}`,
		configs.AlertWeCom:    `{"msgtype":"text","text":{"content":"` + strings.ReplaceAll(text, "<@", "< @") + `"}}`,
		configs.AlertSlack:    `{"text":"` + strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(text) + `"}`,
		configs.AlertJSON: `{"at":"2026-01-02T03:04:05Z","region":"eu-west","node":"eu-west-1","alerts":[` +
			`{"id":"link/ap-south/ORDERS@us-east","over":false,"kind":"link","grave":true,"region":"ap-south","log":"ORDERS@us-east","text":"it has stopped: <!channel> & <@all>"},` +
			`{"id":"disk/us-east/n1","over":true,"kind":"disk","grave":true,"region":"us-east","text":"its disk is full"}]}`,
	} {
		url := webhook(t, func(w http.ResponseWriter, _ *http.Request, body string) {
			var got, wanted any
			if json.Unmarshal([]byte(body), &got) != nil || json.Unmarshal([]byte(want), &wanted) != nil {
				t.Errorf("%s: no JSON: %s", format, body)
			}
			if a, b := encoded(got), encoded(wanted); a != b {
				t.Errorf("%s: got\n%s\nwant\n%s", format, a, b)
			}
			io.WriteString(w, `{"errcode":0,"errmsg":"ok"}`)
		})
		if err := Send(t.Context(), configs.Alerts{Webhook: configs.Secret(url), Format: format}, message); err != nil {
			t.Errorf("%s: %v", format, err)
		}
	}
}

func encoded(v any) string {
	b, _ := json.Marshal(v)
	return string(b)
}

func TestDingTalkIsSigned(t *testing.T) {
	url := webhook(t, func(w http.ResponseWriter, r *http.Request, _ string) {
		q := r.URL.Query()
		sum := hmac.New(sha256.New, []byte("SECabc"))
		io.WriteString(sum, q.Get("timestamp")+"\nSECabc")
		if q.Get("access_token") != token || q.Get("sign") != base64.StdEncoding.EncodeToString(sum.Sum(nil)) {
			io.WriteString(w, `{"errcode":310000,"errmsg":"sign not match"}`)
			return
		}
		io.WriteString(w, `{"errcode":0,"errmsg":"ok"}`)
	})
	to := configs.Alerts{Webhook: configs.Secret(url + "/robot/send?access_token=" + token), Format: configs.AlertDingTalk, Secret: "SECabc"}
	if err := Send(t.Context(), to, message); err != nil {
		t.Error(err)
	}
	to.Secret = "SECother"
	if err := Send(t.Context(), to, message); err == nil || !strings.Contains(err.Error(), "sign not match") {
		t.Errorf("%v", err)
	}
}

// Servers echo paths, and Go's client includes URLs in errors.
func TestErrorsDoNotLeakTheToken(t *testing.T) {
	var gone string
	if err := sys.ReserveAddresses(&gone); err != nil {
		t.Fatal(err)
	}
	for name, to := range map[string]configs.Alerts{
		"closed": {Webhook: configs.Secret("http://" + gone + "/services/" + token)},
		"repeats it": {Webhook: configs.Secret(webhook(t, func(w http.ResponseWriter, r *http.Request, _ string) {
			http.Error(w, "Cannot POST "+r.RequestURI, 404)
		}) + "/services/" + token)},
		"leads away": {Webhook: configs.Secret(webhook(t, func(w http.ResponseWriter, r *http.Request, _ string) {
			http.Redirect(w, r, "/login", http.StatusFound)
		}) + "/?key=" + token)},
		"no robot": {Webhook: configs.Secret(webhook(t, func(w http.ResponseWriter, _ *http.Request, _ string) { io.WriteString(w, "<html>") }) + "/?key=" + token), Format: configs.AlertWeCom},
		"refuses": {Webhook: configs.Secret(webhook(t, func(w http.ResponseWriter, _ *http.Request, _ string) {
			io.WriteString(w, `{"errcode":93000,"errmsg":"invalid key `+token+`"}`)
		}) + "/?key=" + token), Format: configs.AlertWeCom},
	} {
		if err := Send(t.Context(), to, message); err == nil || strings.Contains(err.Error(), token) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTestAlertHasItsOwnHeading(t *testing.T) {
	m := Message{Alerts: []Alert{{ID: TestID, Resolved: true, Problem: api.Problem{Text: "nothing is wrong"}}}}
	if text := m.Text(); !strings.HasPrefix(text, "geomq\nTest alert:\n- nothing is wrong\n(") {
		t.Error(text)
	}
}

func TestLongMessageIsTruncated(t *testing.T) {
	m := Message{Node: "n", Region: "r"}
	for range 300 {
		m.Alerts = append(m.Alerts, Alert{Problem: api.Problem{Text: strings.Repeat("日志", 500)}})
	}
	if text := m.Text(); len(text) > 2048 || !utf8.ValidString(text) || !strings.Contains(text, "more: geomq status") {
		t.Errorf("%d bytes: %s", len(text), text)
	}
}

func TestRefusalWithStatus200IsAnError(t *testing.T) {
	for _, c := range []struct {
		format         configs.AlertFormat
		answer, reason string // an empty reason means success
	}{
		{configs.AlertJSON, `{"code":19002,"msg":"msg_type is missing"}`, "19002 msg_type is missing"},
		{configs.AlertJSON, `{"errcode":40008,"errmsg":"wrong type"}`, "alerts.format"},
		{configs.AlertJSON, `{"success":false,"message":"no channel"}`, "no channel"},
		{configs.AlertSlack, `{"ok":false,"error":"channel_not_found"}`, "channel_not_found"},
		{configs.AlertDingTalk, `{"code":19002,"msg":"msg_type is missing"}`, "19002"},
		{"feishu", `{"code":11,"msg":"refused"}`, "11 refused"},
		{"feishu", `<html>`, "alerts.webhook"},
		{"feishu", `{"code":0,"msg":"success"}`, ""},
		{configs.AlertSlack, `ok`, ""},
		{configs.AlertJSON, ``, ""},
		{configs.AlertJSON, `{"code":200,"ok":true}`, ""},
		{configs.AlertJSON, `{"code":"accepted","ok":"yes"}`, ""},
	} {
		url := webhook(t, func(w http.ResponseWriter, _ *http.Request, _ string) { io.WriteString(w, c.answer) })
		err := Send(t.Context(), configs.Alerts{Webhook: configs.Secret(url), Format: c.format}, message)
		if (err != nil) != (c.reason != "") || err != nil && !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s answered with %s: got %v, want %q", c.format, c.answer, err, c.reason)
		}
	}
}

func TestFeishuGetsSignedText(t *testing.T) {
	if format := (&configs.Alerts{Webhook: "https://open.larksuite.com/open-apis/bot/v2/hook/x"}).Written(); format != "feishu" {
		t.Errorf("the format for Lark is %s", format)
	}
	url := webhook(t, func(w http.ResponseWriter, r *http.Request, body string) {
		var got struct {
			Type            string `json:"msg_type"`
			Content         struct{ Text string }
			Timestamp, Sign string
		}
		err := json.Unmarshal([]byte(body), &got)
		sign := base64.StdEncoding.EncodeToString(hmac.New(sha256.New, []byte(got.Timestamp+"\nsecret")).Sum(nil))
		if err != nil || got.Type != "text" || got.Content.Text != message.Text() || got.Sign != sign || len(got.Timestamp) != 10 || r.URL.RawQuery != "" {
			t.Errorf("%s: %s", r.URL, body)
		}
		io.WriteString(w, `{"code":0}`)
	})
	if err := Send(t.Context(), configs.Alerts{Webhook: configs.Secret(url), Format: "feishu", Secret: "secret"}, message); err != nil {
		t.Error(err)
	}
}
