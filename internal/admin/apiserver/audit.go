package apiserver

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

const (
	// maxRecordText (in characters) and maxRecordSteps limit the size of a record.
	maxRecordText  = 400
	maxRecordSteps = 50
)

// recordOf returns the audit record of a finished operation whose request body is body. There is none for a dry run or
// an operation that was refused before it started.
func recordOf(op api.Operation, body []byte, steps []api.Step, text string, err error, began time.Time) (api.OperationRecord, bool) {
	changed := slices.ContainsFunc(steps, func(s api.Step) bool { return s.State != api.StepPlanned })
	refused := err != nil && !changed
	if op.Dry() || refused {
		return api.OperationRecord{}, false
	}
	var target struct { // all operations use the same field names for their targets
		Region, From, To                geo.Region
		Log, Name, Bucket, Node, Reason string
	}
	_ = json.Unmarshal(body, &target) // already validated
	if err != nil {
		text = err.Error()
	}
	steps = steps[:min(len(steps), maxRecordSteps)]
	for i := range steps {
		steps[i].Note = shortened(steps[i].Note)
	}
	return api.OperationRecord{
		Verb: api.CommandOf(op), Region: cmp.Or(target.Region, target.From), To: target.To, Log: target.Log, Name: cmp.Or(target.Name, target.Bucket), Node: target.Node,
		Reason: shortened(target.Reason), Began: began.UTC(), Seconds: seconds(began), Done: err == nil, Text: shortened(text), Steps: steps,
	}, true
}

func shortened(text string) string {
	if runes := []rune(text); len(runes) > maxRecordText {
		return string(runes[:maxRecordText]) + "…"
	}
	return text
}
