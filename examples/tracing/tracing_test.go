package tracing

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"geomq/client"
	"geomq/client/clienttest"
)

// An order is produced after a failover and consumed in a third region. Both spans belong to one trace, and the
// failover is counted.
func TestTraceSurvivesAFailover(t *testing.T) {
	d := clienttest.Start(t, clienttest.Config{})
	spans, meters := tracetest.NewSpanRecorder(), metric.NewManualReader()
	traces := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
	hooks, err := Hooks(traces, metric.NewMeterProvider(metric.WithReader(meters)))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	producer, err := client.NewProducer(ctx, client.ProducerConfig{URL: d.URL(), Hooks: hooks})
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()

	d.Lose("us-east")
	inCheckout, checkout := traces.Tracer("shop").Start(ctx, "checkout")
	if _, err := producer.Produce(inCheckout, client.Message{Subject: "orders.created"}); err != nil {
		t.Fatal(err)
	}
	id := checkout.SpanContext().TraceID()
	for order, err := range client.Entries(ctx, client.FollowConfig{URL: d.URL("ap-south"), Log: "ORDERS", Max: 1, Hooks: hooks}) {
		if err != nil || trace.SpanContextFromContext(order.Context()).TraceID() != id || !strings.Contains(order.Header.Get("traceparent"), id.String()) {
			t.Fatalf("%+v does not belong to trace %s: %v", order, id, err)
		}
	}

	ended := spans.Ended()
	if len(ended) != 2 || ended[0].Parent().SpanID() != checkout.SpanContext().SpanID() || ended[1].Parent().SpanID() != ended[0].SpanContext().SpanID() {
		t.Errorf("want checkout's send and process spans, got %+v", tracetest.SpanStubsFromReadOnlySpans(ended))
	}
	var measured metricdata.ResourceMetrics
	if err := meters.Collect(ctx, &measured); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, m := range measured.ScopeMetrics[0].Metrics {
		names = append(names, m.Name)
	}
	if slices.Sort(names); !slices.Equal(names, []string{"geomq.client.duration", "geomq.client.moves"}) {
		t.Errorf("got metrics %q", names)
	}
}
