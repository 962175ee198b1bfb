package configs

import (
	"fmt"
	"net/url"
	"strings"
)

// Alerts configures notifications about problems.
type Alerts struct {
	// Webhook is the URL that receives alerts. Empty disables them. It is a secret, because anyone who knows it can
	// post.
	Webhook Secret
	// Format is the payload format. If empty, it is inferred from Webhook's host.
	Format AlertFormat
	// Secret signs messages to DingTalk and Feishu.
	Secret Secret
}

// AlertFormat is a webhook payload format.
type AlertFormat string

const (
	AlertJSON     AlertFormat = "json"
	AlertDingTalk AlertFormat = "dingtalk"
	AlertWeCom    AlertFormat = "wecom"
	AlertFeishu   AlertFormat = "feishu"
	AlertSlack    AlertFormat = "slack"
)

// alertHosts maps known hosts to their formats.
var alertHosts = map[string]AlertFormat{
	"oapi.dingtalk.com": AlertDingTalk, "qyapi.weixin.qq.com": AlertWeCom, "hooks.slack.com": AlertSlack,
	"open.feishu.cn": AlertFeishu, "open.larksuite.com": AlertFeishu,
}

// Written returns the effective format.
func (a *Alerts) Written() AlertFormat {
	if a.Format != "" {
		return a.Format
	}
	if u, err := url.Parse(string(a.Webhook)); err == nil && alertHosts[u.Hostname()] != "" {
		return alertHosts[u.Hostname()]
	}
	return AlertJSON
}

func (a *Alerts) fields() section {
	return section{
		{"webhook", textOf(&a.Webhook), "none", "URL that is notified when a problem needs an operator, and when it is resolved; set it on the nodes of all regions."},
		{"format", enumOf(&a.Format), "inferred from the webhook's host, otherwise json", "json, dingtalk, wecom, feishu (also Lark) or slack."},
		{"secret", textOf(&a.Secret), "none", "The secret that signs messages to DingTalk or Feishu, if the bot has one."},
	}
}

func (a *Alerts) validate(ps *Problems) {
	if a.Webhook != "" {
		u, err := url.Parse(string(a.Webhook))
		if err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Hostname() == "" {
			// The value is a secret, so do not print it.
			ps.add("alerts.webhook", "is not a URL; write e.g. https://hooks.slack.com/services/…")
		}
	}
	if a.Format != "" {
		checkEnum(ps, "alerts.format", a.Format, AlertJSON, AlertDingTalk, AlertWeCom, AlertFeishu, AlertSlack)
	}
	if a.Secret != "" && a.Written() != AlertDingTalk && a.Written() != AlertFeishu {
		ps.add("alerts.secret", "applies only to DingTalk and Feishu; remove it, or set alerts.format: dingtalk or feishu")
	}
}

// Secret is a string that is printed, logged and encoded as "(hidden)". Only Marshal writes its value.
type Secret string

const hidden = "(hidden)"

// String returns "(hidden)", or "" if the secret is not set.
func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return hidden
}

// GoString hides the secret from %#v.
func (s Secret) GoString() string { return fmt.Sprintf("%q", s.String()) }

// MarshalText hides the secret from JSON.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Without redacts the secret from text, including parts that a server may echo, such as a URL path.
func (s Secret) Without(text string) string {
	parts := []string{string(s)}
	if u, err := url.Parse(string(s)); err == nil {
		parts = append(parts, u.RequestURI(), u.RawQuery)
		parts = append(parts, strings.FieldsFunc(u.Path+"&"+u.RawQuery, func(r rune) bool { return strings.ContainsRune("/&=", r) })...)
	}
	for _, part := range parts {
		if len(part) >= 8 {
			text = strings.ReplaceAll(text, part, hidden)
		}
	}
	return text
}
