package jserr

import "testing"

func TestClassification(t *testing.T) {
	for _, c := range []struct {
		status int
		code   uint16
		text   string
		want   Kind
	}{
		{409, InProcess, "duplicate message id is in process", Transient},
		{429, 10167, "too many requests", Transient},
		{400, 10005, "no suitable peers for placement", Transient},
		{503, 10008, "JetStream system temporarily unavailable", Transient},
		{400, 10002, "resource limits exceeded for account", Unavailable},
		{503, 10023, "insufficient resources", Unavailable},
		{503, 10077, "maximum bytes exceeded", Unavailable},
		{503, 10077, "message too large", Final},
		{400, 10054, "message size exceeds maximum allowed", Final},
		{400, 10097, "header size exceeds maximum allowed of 64k", Final},
		{500, 10111, "rollup not permitted", Final},
		{400, 10071, "wrong last sequence: 7", Final},
	} {
		if got := Classify(c.status, c.code, c.text); got != c.want {
			t.Errorf("%d %q is %d, not %d", c.code, c.text, got, c.want)
		}
	}
}
