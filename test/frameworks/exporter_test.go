package frameworks

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/certs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

const monitorPort = "8222"

// The exporter in west reports the messages and the lag of both regions, also while east is down.
func TestExporterReportsLag(t *testing.T) {
	d := deploy(t, 1, func(host, config string) string {
		return strings.Replace(config, "listen:\n", "listen:\n  monitor: "+net.JoinHostPort(host, monitorPort)+"\n", 1)
	})
	metrics := d.startExporter("west-1")
	east, err := jetstream.New(d.connect(t, "east"))
	must.NoError(t, err)
	west, err := jetstream.New(d.connect(t, "west"))
	must.NoError(t, err)
	publish := func(js jetstream.JetStream, count int) {
		for range count {
			_, err := js.Publish(t.Context(), orders, nil)
			must.NoError(t, err)
		}
	}

	billing, err := west.CreateConsumer(t.Context(), orders, jetstream.ConsumerConfig{Durable: "billing"})
	must.NoError(t, err)
	publish(east, 30)
	publish(west, 12)
	awaitSeries(t, metrics, 42, 42)

	d.processes["east-1"].Kill()
	publish(west, 8)
	awaitSeries(t, metrics, 50, 50)

	consuming, err := billing.Consume(func(m jetstream.Msg) { _ = m.Ack() }) // after an error, the message is redelivered
	must.NoError(t, err)
	defer consuming.Stop()
	awaitSeries(t, metrics, 50, 0)
}

// startExporter runs prometheus-nats-exporter for a node, and returns the URL of its metrics.
func (d *deployment) startExporter(node string) string {
	t := d.t
	// The exporter cannot present a client certificate, so it reads the node through a proxy that does.
	client, err := certs.Load(certs.Files{Cert: d.path("client", "client.crt"), Key: d.path("client", "client.key"), CA: d.path("client", "ca.crt")})
	must.NoError(t, err)
	monitor := &url.URL{Scheme: "https", Host: net.JoinHostPort(d.hosts[node], monitorPort)}
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(monitor) },
		Transport: &http.Transport{TLSClientConfig: client.Client()},
	})
	t.Cleanup(proxy.Close)

	program, err := exec.Command("go", "tool", "-n", "prometheus-nats-exporter").Output()
	must.NoError(t, err)
	address := testkit.FreePort(t)
	host, port, err := net.SplitHostPort(address)
	must.NoError(t, err)
	d.processes["exporter"] = testkit.StartCommand(t, exec.Command(strings.TrimSpace(string(program)), "-addr", host, "-port", port, "-jsz=all", proxy.URL))
	return "http://" + address + "/metrics"
}

// awaitSeries waits until the exporter reports this many messages in the log, and this lag for the consumer billing.
func awaitSeries(t *testing.T, metrics string, messages, lag int) {
	t.Helper()
	want := map[string]int{
		`jetstream_stream_total_messages{.*stream_name="orders".*}`:                             messages,
		`jetstream_stream_consumer_count{.*stream_name="orders".*}`:                             1,
		`jetstream_consumer_num_pending{.*consumer_name="billing".*stream_name="orders".*}`:     lag,
		`jetstream_consumer_num_ack_pending{.*consumer_name="billing".*stream_name="orders".*}`: 0,
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		page, err := lab.Get(ctx, http.DefaultClient, metrics)
		if err != nil {
			return err
		}
		for series, value := range want {
			found := regexp.MustCompile(`(?m)^`+series+` (.*)$`).FindAllSubmatch(page, -1)
			switch {
			case len(found) != 1:
				err = errors.Join(err, fmt.Errorf("%d series match %s, want 1", len(found), series))
			case string(found[0][1]) != fmt.Sprint(value):
				err = errors.Join(err, fmt.Errorf("%s is %s, want %d", series, found[0][1], value))
			}
		}
		return err
	})
}
