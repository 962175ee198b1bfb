package configs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const rocketMQBase = "region: us-east\ndata: d\ngossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==}\n"

func TestRocketMQProblems(t *testing.T) {
	const (
		exposed = "listen: {rocketmq: '10.0.0.1:9876'}\n"
		tls     = "tls: {cert: c, key: k, ca: a}\n"
		key     = "rocketmq: {access_keys: [{key: a, secret: s}]}\n"
		first   = "rocketmq.access_keys[0]"
	)
	for _, c := range []struct{ text, want string }{
		{"listen: {rocketmq: '127.0.0.1:0'}", ""},
		{exposed + tls + key, ""},
		{exposed + "insecure: true", ""},
		{exposed + key, "listen.rocketmq"},
		{exposed + key + "tls: {cert: c, key: k, ca: a, optional: true}", "listen.rocketmq"},
		{exposed + tls, "rocketmq.access_keys"},
		{"listen: {rocketmq: '0.0.0.0:9876'}\ninsecure: true", "advertise.rocketmq"},
		{"advertise: {rocketmq: 'a:9876'}", "advertise.rocketmq"},
		{"listen: {rocketmq: '127.0.0.1:4222'}", "listen.rocketmq"},
		{"listen: {rocketmq: '127.0.0.1:9876'}\nrole: witness\nwitnesses: [us-east]\nregions: [eu]", "listen.rocketmq"},
		{"rocketmq: {access_keys: [{key: a, secret: s}, {key: a, secret: t}]}", "rocketmq.access_keys[1].key"},
		{"rocketmq: {access_keys: [{user: u}]}", first + ".key " + first + ".secret " + first + ".user"},
		{"rocketmq: {access_keys: [{key: a, secret: s, secret_file: f}]}", first + ".secret_file"},
		{key + "users_file: u", first + ".user"},
		{"rocketmq: {networks: {mars: [10.0.0.0/8]}}", "rocketmq.networks.mars"},
		{"rocketmq: {networks: {us-east: [10.0.0.1]}}", "rocketmq.networks.us-east[0]"},
		{"regions: [eu, us-east]\nrocketmq: {networks: {eu: [10.0.0.0/8], us-east: [10.1.0.0/16]}}", "rocketmq.networks.us-east[0]"},
	} {
		_, err := Parse([]byte(rocketMQBase + c.text))
		var ps Problems
		errors.As(err, &ps)
		var paths []string
		for _, p := range ps {
			paths = append(paths, p.Path)
		}
		if strings.Join(paths, " ") != c.want {
			t.Errorf("%s\nwant problems at %q, got %v", c.text, c.want, err)
		}
	}
}

func TestRocketMQAccessKeysAreLoadedAndHidden(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"secret": "hunter22\n",
		"users":  "unlisted: allow",
		"node": rocketMQBase + "users_file: users\n" +
			"rocketmq: {networks: {us-east: [10.1.0.0/16, 'fd00::/8']}, access_keys: [{key: a, secret_file: secret, user: u}]}",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Load(filepath.Join(dir, "node"))
	if err != nil {
		t.Fatal(err)
	}
	if k := c.RocketMQ.AccessKeys[0]; k != (AccessKey{Key: "a", Secret: "hunter22", User: "u"}) {
		t.Errorf("loaded %+v", k)
	}
	if shown := fmt.Sprintf("%+v %#v %v", c, c, c.SharedSettings()); strings.Contains(shown, "hunter22") {
		t.Errorf("the secret is in %s", shown)
	}
	if !slices.Contains(Secrets(filepath.Join(dir, "node")), filepath.Join(dir, "secret")) {
		t.Error("Secrets does not list the secret file")
	}
	if ps := c.CheckUsers(); len(ps) != 1 || ps[0].Path != "rocketmq.access_keys[0].user" {
		t.Errorf("an unknown user is reported as %v", ps)
	}
	text, err := c.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	again, err := Parse(text)
	if err != nil || !reflect.DeepEqual(again.RocketMQ, c.RocketMQ) {
		t.Fatalf("%v\n%s", err, text)
	}
	again.RocketMQ.AccessKeys[0].Secret = "rotated"
	if got := c.Changes(again); !slices.Equal(got, []string{"rocketmq.access_keys"}) {
		t.Errorf("a new secret changes %v", got)
	}
}
