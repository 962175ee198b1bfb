//go:build java && slow

package rocketmq

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

func TestSlowJava5Scenarios(t *testing.T) {
	compareWithRocketMQ(t, oneRegion, "v5", "all", slices.Concat(commonClasses, []string{"Timers", "Mqadmin"}))
}

func TestSlowJava4Scenarios(t *testing.T) {
	compareWithRocketMQ(t, oneRegion, "v4", "all", commonClasses)
}

func TestSlowJava5GateScenariosInThreeRegions(t *testing.T) {
	compareWithRocketMQ(t, threeRegions, "v5", "gate", commonClasses)
}

// A stalled region accepts connections and never answers, so the first attempt of a send uses up the default timeout.
func TestSlowJavaSendTimeoutsCoverStalledRegion(t *testing.T) {
	d := deploy(t, lab.Options{Topology: threeRegions})
	sender := startJava(t, "v5", strings.Join(d.nameServers, ";"), nil, "Sender")
	awaitOutput(t, sender, "sent default us-east", 10)
	awaitOutput(t, sender, "sent documented us-east", 10)

	before := sender.Output()
	d.Nodes[0].Pause()
	defer d.Nodes[0].Resume()
	awaitOutput(t, sender, "failed default", strings.Count(before, "failed default")+1)
	awaitOutput(t, sender, "sent documented", strings.Count(before, "sent documented")+15)
	if during := strings.TrimPrefix(sender.Output(), before); strings.Contains(during, "failed documented") {
		t.Errorf("a send with the documented timeouts has failed:\n%s", during)
	}
}

func TestSlowJavaTLSSettingsVerifyTheNode(t *testing.T) {
	key := configs.AccessKey{Key: "shop", Secret: "the-secret-of-the-shop", User: lab.ClientUser}
	d := launch(t, lab.Options{Topology: oneRegion, TLS: true, Configure: func(c *configs.Config) {
		c.RocketMQ.AccessKeys = []configs.AccessKey{key}
	}})
	other := launch(t, lab.Options{Topology: oneRegion, TLS: true})
	verify := func(ca string) []string {
		return []string{"-Dtls.enable=true", "-Dtls.test.mode.enable=false", "-Dtls.client.authServer=true", "-Dtls.client.trustCertPath=" + ca}
	}
	for _, c := range []struct {
		name       string
		properties []string
		connects   bool
	}{
		{"the deployment's CA", verify(d.Nodes[0].Config.TLS.CA), true},
		{"no verification", []string{"-Dtls.enable=true"}, true},
		{"another CA", verify(other.Nodes[0].Config.TLS.CA), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			sender := startJava(t, "v5", d.nameServers[0], c.properties, "Sender", key.Key, string(key.Secret))
			if c.connects {
				awaitOutput(t, sender, "sent documented", 1)
				return
			}
			awaitOutput(t, sender, "failed documented", 10)
			if strings.Contains(sender.Output(), "sent documented") {
				t.Errorf("the client has accepted the certificate:\n%s", sender.ShortOutput())
			}
		})
	}
}

// awaitOutput waits until a process has printed a text this many times.
func awaitOutput(t *testing.T, p *testkit.Process, text string, count int) {
	t.Helper()
	testkit.Await(t, 2*time.Minute, func(context.Context) error {
		if got := strings.Count(p.Output(), text); got < count {
			return fmt.Errorf("the output has %q %d times, want %d:\n%s", text, got, count, p.ShortOutput())
		}
		return nil
	})
}
