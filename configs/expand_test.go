package configs

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestReferencesAreExpanded(t *testing.T) {
	const odd = `a: [b] # "c" 'd' ${HOME} \`
	t.Setenv("GEOMQ_TEST_ODD", odd)
	t.Setenv("GEOMQ_TEST_REGION", "us-east")
	t.Setenv("GEOMQ_TEST_QUEUES", "4")
	t.Setenv("GEOMQ_TEST_YES", "true")
	dir := t.TempDir()
	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	write("webhook", "\ufeffhttp://127.0.0.1:9/hook?a=1&b=2\r\n")
	c, err := Load(write("geomq.yaml", `
region: ${GEOMQ_TEST_REGION}
node: "${GEOMQ_TEST_REGION}-7"
data: `+dir+`/$${HOME}
insecure: "${GEOMQ_TEST_YES}"
alerts:
  webhook: ${file:webhook}
  format: dingtalk
  secret: ${GEOMQ_TEST_ODD}
logs:
  - {name: ORDERS, topics: ["orders.>"], queues: "${GEOMQ_TEST_QUEUES}"}
`))
	if err != nil {
		t.Fatal(err)
	}
	if c.Node != "us-east-7" || !c.Insecure || c.Logs[0].Queues != 4 || c.Data != dir+"/${HOME}" {
		t.Errorf("%+v", c)
	}
	if c.Alerts.Webhook != "http://127.0.0.1:9/hook?a=1&b=2" || string(c.Alerts.Secret) != odd {
		t.Errorf("the webhook is %q, its secret %q", string(c.Alerts.Webhook), string(c.Alerts.Secret))
	}
	write("old.key", "# before May\nMDEyMzQ1Njc4OWFiY2RlZg==\n")
	write("new.key", "ZmVkY2JhOTg3NjU0MzIxMA==\n")
	keyed, err := Load(write("keyed.yaml", "region: us-east\ndata: "+dir+"\ngossip: {key_file: new.key, other_keys: [\"${file:old.key}\"]}\n"))
	if err != nil {
		t.Fatal(err)
	}
	if keys, err := keyed.Gossip.Keys(); err != nil || len(keys) != 2 || string(keys[0]) != "fedcba9876543210" || string(keys[1]) != "0123456789abcdef" {
		t.Errorf("%q, %v", keys, err)
	}
	written, err := c.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if back, err := Parse(written); err != nil || !reflect.DeepEqual(back, c) {
		t.Errorf("written as\n%s\nit is read back as %+v, %v", written, back, err)
	}
	g, err := LoadGateway(write("gateway.yaml", `backends: [{server: "nats://probe:${file:password}@127.0.0.1:4223", region: us-east}]`))
	if err == nil || !strings.Contains(err.Error(), "backends[0].server (line 1): references a file that can't be read") {
		t.Errorf("%+v, %v", g, err)
	}
	write("password", "secret\n")
	if g, err = LoadGateway(filepath.Join(dir, "gateway.yaml")); err != nil || g.Backends[0].Server != "nats://probe:secret@127.0.0.1:4223" {
		t.Errorf("%+v, %v", g, err)
	}
}

// Each case is one problem that names the field and line and reveals no secret.
func TestInvalidReferencesAreReported(t *testing.T) {
	t.Setenv("GEOMQ_TEST_EMPTY", "")
	t.Setenv("GEOMQ_TEST_SECRET", "hunter2")
	dir := t.TempDir()
	for name, text := range map[string]string{"empty": "\n", "utf16": utf16Text("\ufeffsecret"), "large": strings.Repeat("x", 5000)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for value, says := range map[string]string{
		"${GEOMQ_TEST_UNSET}":                     "references the variable GEOMQ_TEST_UNSET, which is not set",
		"${GEOMQ_TEST_EMPTY}":                     "references the variable GEOMQ_TEST_EMPTY, which is empty",
		"${GEOMQ_TEST_SECRET}${GEOMQ_TEST_UNSET}": "not set",
		"${GEOMQ_TEST_SECRET:-x}":                 "neither ${VARIABLE} nor ${file:PATH}",
		"${GEOMQ_TEST_SECRET":                     "neither ${VARIABLE}",
		"${file:none}":                            "no such file",
		"${file:empty}":                           "which is empty",
		"${file:utf16}":                           "not UTF-8 text",
		"${file:large}":                           "larger than 4KiB",
		"${file:" + dir + "}":                     "is a directory",
		"not-a-url-${GEOMQ_TEST_SECRET}":          "is not a URL",
	} {
		file := filepath.Join(dir, "geomq.yaml")
		if err := os.WriteFile(file, []byte("region: us-east\ndata: "+dir+"\nalerts:\n  webhook: "+value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Load(file)
		if err == nil || strings.Count(err.Error(), "\n") != 1 || !strings.Contains(err.Error(), "alerts.webhook (line 4): "+says) && !strings.Contains(err.Error(), says) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", value, err)
		}
	}
	if _, err := Parse([]byte("region: us-east\ndata: ${file:x}\n")); err == nil || !strings.Contains(err.Error(), "allowed only in a configuration loaded from a file") {
		t.Errorf("without a file: %v", err)
	}
}
