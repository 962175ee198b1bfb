package frameworks

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// springTarget has the compiled example.
const springTarget = "../../examples/spring-boot/target"

func TestSpringBootExampleThroughKilledRegionAndDrill(t *testing.T) {
	if _, err := os.Stat(springTarget + "/dependency"); err != nil {
		t.Fatalf("run test/frameworks/install first: %v", err)
	}
	d := deploy(t, 1, nil, "--rocketmq")
	app := d.startSpringBoot()
	app.awaitShopProgress("the start")

	d.processes["east-1"].Kill()
	d.awaitFailover()
	app.awaitShopProgress("the failover")

	d.startNode("east-1")
	d.awaitHealthy()
	app.awaitShopProgress("the failback")

	drill := d.command(t.Context(), "drill", "west", "--subject", orders, "--yes")
	drill.Env = append(os.Environ(), "GEOMQ_ROCKETMQ_KEY=geomq-app", "GEOMQ_ROCKETMQ_SECRET_FILE="+d.path("east-1", "rocketmq.secret"))
	output, err := drill.CombinedOutput()
	if err != nil {
		t.Fatalf("geomq drill: %v\n%s", err, output)
	}
	app.awaitShopProgress("the drill")

	sent := app.acknowledged()
	testkit.Await(t, failbackTimeout, func(context.Context) error {
		deliveries := app.deliveries()
		missing := slices.DeleteFunc(slices.Clone(sent), func(body string) bool { return len(deliveries[body]) > 0 })
		if len(missing) > 0 {
			return fmt.Errorf("I14: %d of %d acknowledged messages are missing, such as %v", len(missing), len(sent), missing[:min(len(missing), 10)])
		}
		return nil
	})
	deliveries := app.deliveries()
	repeats := 0
	for _, body := range sent {
		repeats += len(deliveries[body]) - 1
	}
	t.Logf("%d acknowledged messages, %d repeats", len(sent), repeats)
}

// startSpringBoot runs the example with the access key of `geomq init`, and with the TLS settings of docs/rocketmq.md.
func (d *deployment) startSpringBoot() *application {
	secret, err := os.ReadFile(d.path("east-1", "rocketmq.secret"))
	must.NoError(d.t, err)
	east, west := d.hosts["east-1"]+":9876", d.hosts["west-1"]+":9876"
	cmd := exec.CommandContext(d.t.Context(), "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC",
		"-Duser.home="+d.t.TempDir(),
		"-Drocketmq.namesrv.domain="+east, // a client without name servers would look them up on the internet
		"-Dtls.test.mode.enable=false", "-Dtls.client.authServer=true", "-Dtls.client.trustCertPath="+d.path("client", "ca.crt"),
		"-cp", springTarget+"/classes:"+springTarget+"/dependency/*", "shop.ShopApplication")
	cmd.Env = append(os.Environ(), "NAMESRV_ADDR="+east+";"+west, "TLS=true", "ACCESS_KEY=geomq-app", "SECRET_KEY="+strings.TrimSpace(string(secret)))

	app := &application{deployment: d, received: map[string][]string{}}
	app.startCommand("any region", cmd)
	return app
}

// awaitShopProgress waits until each listener of the example has received enough new messages to cover all queues.
func (a *application) awaitShopProgress(event string) {
	const enough = 50
	t := a.deployment.t
	earlier := len(a.acknowledged())
	testkit.Await(t, failbackTimeout, func(context.Context) error {
		deliveries := a.deliveries()
		received := map[string]int{}
		for _, body := range a.acknowledged()[earlier:] {
			kind, _, _ := strings.Cut(body, "-")
			received[kind] += min(len(deliveries[body]), 1)
		}
		if received["order"] < enough || received["parcel"] < enough {
			return fmt.Errorf("I15: after %s, the listeners have received only %v new messages:\n%s", event, received, a.recentLog())
		}
		return nil
	})
	t.Logf("both listeners receive new messages after %s", event)
}
