package apiserver

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

var duration = regexp.MustCompile(`[0-9]+\.[0-9] s`)

// Records have step durations, also for interrupted operations. An operation that changed nothing has no record.
func TestOperationsAreAudited(t *testing.T) {
	drain := api.DrainRegionRequest{Region: "us-east", Reason: "a new kernel"}
	dry := drain
	dry.DryRun = true
	run := func(last api.StepState, err error) func(context.Context, api.Operation, api.Report) (api.Outcome, error) {
		return func(_ context.Context, op api.Operation, report api.Report) (api.Outcome, error) {
			report(api.Step{Name: "close the logs", State: api.StepPlanned})
			report(api.Step{Name: "wait for others", State: api.StepPlanned})
			if last != api.StepPlanned {
				report(api.Step{Name: "close the logs", State: api.StepRunning})
				report(api.Step{Name: "close the logs", State: api.StepDone})
				report(api.Step{Name: "wait for others", State: api.StepRunning})
				report(api.Step{Name: "wait for others", State: last, Note: strings.Repeat("x", 10_000)})
			}
			return api.Outcome{Text: "it may be stopped"}, err
		}
	}
	gone := errors.New("whoever asked has gone")
	for name, c := range map[string]struct {
		op   api.Operation
		do   func(context.Context, api.Operation, api.Report) (api.Outcome, error)
		text string
	}{
		"done":           {drain, run(api.StepDone, nil), "region drain us-east (a new kernel) completed in T s by anonymous at 127.0.0.1: it may be stopped. Steps: close the logs T s, wait for others T s"},
		"interrupted":    {drain, run(api.StepRunning, gone), "region drain us-east (a new kernel) was interrupted after T s by anonymous at 127.0.0.1: whoever asked has gone. Steps: close the logs T s, wait for others not done after T s"},
		"refused":        {drain, run(api.StepPlanned, gone), ""},
		"only planned":   {dry, run(api.StepPlanned, nil), ""},
		"about a log":    {purge, run(api.StepDone, nil), "log purge ORDERS@us-east completed in T s by anonymous at 127.0.0.1: it may be stopped. Steps: close the logs T s, wait for others T s"},
		"about a bucket": {api.DeleteBucketRequest{Bucket: "conf"}, run(api.StepDone, nil), "bucket delete conf in us-east completed in T s by anonymous at 127.0.0.1: it may be stopped. Steps: close the logs T s, wait for others T s"},
		"about a link":   {api.PauseLinksRequest{From: "eu-west", To: "us-east"}, run(api.StepDone, nil), "link resume eu-west:us-east completed in T s by anonymous at 127.0.0.1: it may be stopped. Steps: close the logs T s, wait for others T s"},
	} {
		t.Run(name, func(t *testing.T) {
			b := &operator{node: orders("us-east", 5), do: c.do}
			client, err := apiclient.NewClient(serve(t, b).URL())
			if err != nil {
				t.Fatal(err)
			}
			client.Do(t.Context(), c.op, func(api.Step) {})
			switch {
			case c.text == "" && len(b.kept) > 0:
				t.Errorf("kept %+v", b.kept)
			case c.text == "":
			case len(b.kept) != 1 || duration.ReplaceAllString(b.kept[0].String(), "T s") != c.text:
				t.Errorf("kept %v, want %s", b.kept, c.text)
			case b.kept[0].Steps[0].Seconds == 0 || b.kept[0].Steps[1].Seconds == 0 || len(b.kept[0].Steps[1].Note) > 2*maxRecordText:
				t.Errorf("%+v", b.kept[0].Steps)
			}
		})
	}
}
