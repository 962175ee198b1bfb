package alerts

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
)

const (
	sendTimeout = 10 * time.Second
	// WeCom accepts at most 2,048 bytes of text.
	maxText, maxLine = 1800, 600
)

// TestID is the ID of an alert that only tests delivery.
const TestID = "test"

// Alert is a problem that is firing or resolved.
type Alert struct {
	// ID is the same when the alert fires and when it is resolved.
	ID       string `json:"id"`
	Resolved bool   `json:"over"`
	api.Problem
}

// Message is the body for JSON webhooks. Chat services receive its Text.
type Message struct {
	At time.Time `json:"at"`
	// Region and Node identify the sender.
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Alerts []Alert    `json:"alerts"`
}

// title returns the heading under which a is listed.
func (a Alert) title() string {
	switch {
	case a.ID == TestID:
		return "Test alert:"
	case a.Resolved:
		return "Resolved:"
	}
	return "Needs attention:"
}

// Text returns the message in human-readable form.
func (m Message) Text() string {
	var text strings.Builder
	text.WriteString("geomq")
	left := len(m.Alerts)
	for _, part := range []Alert{{}, {Resolved: true}, {ID: TestID}} {
		title := "\n" + part.title()
		for _, a := range m.Alerts {
			line := "\n- " + shortened(a.Text)
			if a.title() != part.title() || text.Len()+len(title)+len(line) > maxText {
				continue
			}
			text.WriteString(title + line)
			title = ""
			left--
		}
	}
	if left > 0 {
		fmt.Fprintf(&text, "\nand %d more: geomq status", left)
	}
	fmt.Fprintf(&text, "\n(%s of %s, %s UTC)", m.Node, m.Region, m.At.UTC().Format(time.TimeOnly))
	return text.String()
}

func shortened(text string) string {
	if len(text) <= maxLine {
		return text
	}
	return strings.ToValidUTF8(text[:maxLine], "") + "…"
}

// Send posts m to the webhook. Errors contain no part of the webhook's URL.
func Send(ctx context.Context, to configs.Alerts, m Message) error {
	body, err := json.Marshal(m.payload(to, time.Now()))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, signed(to, time.Now()), bytes.NewReader(body))
	if err != nil {
		return errors.New("alerts.webhook is not a valid URL")
	}
	request.Header.Set("Content-Type", "application/json")
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }} // a redirect would drop the body
	resp, err := client.Do(request)
	if outer := (*url.Error)(nil); errors.As(err, &outer) {
		err = outer.Err // outer contains the URL
	}
	if err != nil {
		return fmt.Errorf("no response: %s", to.Webhook.Without(err.Error()))
	}
	defer resp.Body.Close()
	respBody, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	return refused(to, resp.StatusCode, respBody)
}

// payload returns the request body in the service's format.
func (m Message) payload(to configs.Alerts, now time.Time) any {
	type text struct {
		Content string `json:"content"`
	}
	type robot struct {
		Kind string `json:"msgtype"`
		Text text   `json:"text"`
	}
	switch to.Written() {
	case configs.AlertDingTalk:
		return robot{"text", text{m.Text()}}
	case configs.AlertWeCom: // <@NAME> would mention a user
		return robot{"text", text{strings.ReplaceAll(m.Text(), "<@", "< @")}}
	case configs.AlertFeishu: // <at …> would mention a user
		body := map[string]any{"msg_type": "text", "content": map[string]string{"text": strings.ReplaceAll(m.Text(), "<at", "< at")}}
		if to.Secret != "" { // Feishu signs an empty message, with the time and the secret as the key
			at := fmt.Sprint(now.Unix())
			body["timestamp"], body["sign"] = at, hmac.New(sha256.New, []byte(at+"\n"+string(to.Secret))).Sum(nil)
		}
		return body
	case configs.AlertSlack:
		return map[string]string{"text": strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(m.Text())}
	}
	return m
}

// signed returns the URL, with DingTalk's signature if a secret is configured.
func signed(to configs.Alerts, now time.Time) string {
	u, err := url.Parse(string(to.Webhook))
	if err != nil || to.Secret == "" || to.Written() != configs.AlertDingTalk {
		return string(to.Webhook)
	}
	at := fmt.Sprint(now.UnixMilli())
	sum := hmac.New(sha256.New, []byte(to.Secret))
	fmt.Fprintf(sum, "%s\n%s", at, string(to.Secret))
	query := u.Query()
	query.Set("timestamp", at)
	query.Set("sign", base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	u.RawQuery = query.Encode()
	return u.String()
}

// refused returns an error if the response says that the webhook did not accept the message. Chat services report
// refusals in the body of a response with status 200. These are recognised in every format, because the format may be
// wrong for the service.
func refused(to configs.Alerts, status int, body []byte) error {
	if status/100 != 2 {
		return fmt.Errorf("HTTP status %d %s: %.200s", status, http.StatusText(status), to.Webhook.Without(string(body)))
	}
	var response struct {
		ErrCode, Code               int // DingTalk and WeCom set ErrCode; Feishu sets Code
		ErrMsg, Msg, Message, Error string
		OK, Success                 any
	}
	err := json.Unmarshal(body, &response) // a field of another type stays zero
	format := to.Written()
	if err != nil && format != configs.AlertJSON && format != configs.AlertSlack {
		return errors.New("the response is not that of a chat bot: check that alerts.webhook is complete")
	}
	code := response.ErrCode
	// Other services report success with codes such as 1 or 200.
	if code == 0 && (format == configs.AlertFeishu || response.Code < 0 || response.Code >= http.StatusBadRequest) {
		code = response.Code
	}
	if code == 0 && response.OK != false && response.Success != false {
		return nil
	}
	reason := cmp.Or(response.ErrMsg, response.Msg, response.Message, response.Error, string(body))
	if code != 0 {
		reason = fmt.Sprint(code, " ", reason)
	}
	return fmt.Errorf("message rejected: %.200s; check alerts.webhook, alerts.secret and alerts.format (now %s)", to.Webhook.Without(reason), format)
}
