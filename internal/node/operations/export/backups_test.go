package export

import (
	"bytes"
	"testing"

	"geomq/configs"
	"geomq/geo/saved"
)

func TestBackupOmitsRocketMQSecrets(t *testing.T) {
	cfg, err := configs.Parse([]byte("{region: us-east, data: d, rocketmq: {access_keys: [{key: app, secret: hunter22}]}}"))
	if err != nil {
		t.Fatal(err)
	}
	all, err := files(*cfg)
	if text := all[saved.Configuration]; err != nil || bytes.Contains(text, []byte("hunter22")) {
		t.Errorf("%v\n%s", err, text)
	}
	if cfg.RocketMQ.AccessKeys[0].Secret != "hunter22" {
		t.Error("the running configuration lost its secret")
	}
}
