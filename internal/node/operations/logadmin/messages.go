package logadmin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// messagePageTimeout limits the scan for one page of messages.
const messagePageTimeout = time.Second

// Messages implements api.ListMessages.
func (svc *Service) Messages(ctx context.Context, q api.MessageQuery) (api.MessagePage, error) {
	log, err := svc.Find(ctx, q.Stream)
	if err != nil {
		return api.MessagePage{}, err
	}
	extent, err := log.Extent(ctx)
	for until := time.Now().Add(q.Wait); err == nil && q.From > extent.Last && time.Now().Before(until) && sys.Sleep(ctx, 200*time.Millisecond); {
		extent, err = log.Extent(ctx)
	}
	if err == nil && !q.Since.IsZero() {
		q.From, err = logs.Before(ctx, log, extent, q.Since)
		q.From++
	}
	if err != nil {
		return api.MessagePage{}, err
	}
	b := browser{log: log, filter: q.Subject, deadline: time.Now().Add(messagePageTimeout)}
	page := api.MessagePage{First: extent.First, Last: extent.Last}
	if q.From > 0 {
		page.Previous = max(q.From, extent.First)
		page.Messages, page.Next, err = b.forwards(ctx, geo.Range{First: page.Previous, Last: extent.Last}, q.Limit)
	} else {
		page.Next = extent.Last + 1
		if q.Before > 0 {
			page.Next = min(page.Next, q.Before)
		}
		page.Messages, page.Previous, err = b.backwards(ctx, geo.Range{First: extent.First, Last: page.Next - 1}, q.Limit)
	}
	if page.Previous <= extent.First {
		page.Previous = 0
	}
	return page, err
}

// browser scans a log for one page.
type browser struct {
	log      logs.Stored
	filter   geo.Topic
	deadline time.Time
}

// candidates yields the entries in r. If this broker has a copy of them, it skips the runs that the copy's summaries rule out.
func (b browser) candidates(ctx context.Context, r geo.Range) iter.Seq2[*entry.Entry, error] {
	local, err := b.log.Store.Broker.Store().Open(b.log.ID())
	if b.filter == "" || err != nil || local.Extent().First > r.First || local.Extent().Last < r.Last {
		return logs.Entries(ctx, b.log, r)
	}
	return func(yield func(*entry.Entry, error) bool) {
		for rest := r; rest.Len() > 0; {
			run := local.NextSpan(geo.Topics{b.filter}, rest)
			if run.Len() == 0 {
				return
			}
			for e, err := range logs.Entries(ctx, b.log, run) {
				if !yield(e, err) || err != nil {
					return
				}
			}
			rest.First = run.Last + 1
		}
	}
}

// forwards returns the first matching messages in r, and the first offset that it has not scanned.
func (b browser) forwards(ctx context.Context, r geo.Range, limit int) (found []api.Message, next geo.Offset, err error) {
	for e, err := range b.candidates(ctx, r) {
		if err != nil {
			return nil, 0, err
		}
		if b.matches(e) {
			found = append(found, preview(e))
		}
		if len(found) == limit || time.Now().After(b.deadline) {
			return found, e.Offset + 1, nil
		}
	}
	return found, max(r.First, r.Last+1), nil
}

// backwards returns the last matching messages in r, and the lowest offset that it has scanned. A log can only be read
// forwards, so it scans growing windows.
func (b browser) backwards(ctx context.Context, r geo.Range, limit int) (found []api.Message, lowest geo.Offset, err error) {
	lowest = r.Last + 1
	for size := geo.Offset(limit); lowest > r.First && (lowest > r.Last || time.Now().Before(b.deadline)); size *= 2 {
		window := geo.Range{First: lowest - min(size, lowest-r.First), Last: lowest - 1}
		var newest []api.Message
		for e, err := range b.candidates(ctx, window) {
			if err != nil {
				return nil, 0, err
			}
			if lowest <= r.Last && time.Now().After(b.deadline) { // the first window is always completed
				return found, lowest, nil
			}
			if b.matches(e) {
				newest = append(newest[max(len(newest)+len(found)+1-limit, 0):], preview(e))
			}
		}
		if found, lowest = append(newest, found...), window.First; len(found) == limit {
			return found, found[0].Offset, nil
		}
	}
	return found, lowest, nil
}

func (b browser) matches(e *entry.Entry) bool {
	return b.filter == "" || b.filter.Matches(string(e.Subject))
}

func preview(e *entry.Entry) api.Message {
	m := api.Message{
		Offset: e.Offset, Time: e.When().UTC(), Subject: string(e.Subject), Headers: [][2]string{},
		Body: append([]byte{}, e.Body[:min(len(e.Body), api.MaxPreview)]...), Size: len(e.Body),
	}
	_, lines, _ := bytes.Cut(e.Header, []byte("\r\n"))
	for line := range strings.Lines(string(lines)) {
		if name, value, ok := strings.Cut(line, ":"); ok {
			m.Headers = append(m.Headers, [2]string{name, strings.TrimSpace(value)})
		}
	}
	return m
}

// PublishMessage handles an api.PublishRequest.
func (svc *Service) PublishMessage(ctx context.Context, op api.PublishRequest, report api.Report) (api.Outcome, error) {
	configured := svc.Configured.Logs()
	at := slices.IndexFunc(configured, func(log configs.Log) bool {
		return slices.Contains(log.Regions, svc.Config.Region) && geo.Topics(log.Topics).Matches(op.Subject)
	})
	if at < 0 {
		return api.Outcome{}, fmt.Errorf("%w: no log in %s stores the subject %s; see geomq log ls", api.ErrRefused, svc.Config.Region, op.Subject)
	}
	log, err := svc.writable(svc.Queues.QueueFor(configured[at].Name, op.Subject).Stream())
	if err != nil {
		return api.Outcome{}, err
	}
	headers := map[string][]string{entry.MessageID: {uuid.NewString()}}
	for name, value := range op.Headers {
		headers[name] = []string{value}
	}
	outcome := api.Outcome{Entries: 1, Text: fmt.Sprintf("a message of %d bytes would be published to %s in %s", len(op.Body), op.Subject, svc.Config.Region)}
	err = lifecycle.NewSteps(report, op.DryRun).Do(ctx, "publish", 1, "", func(ctx context.Context, _ func(uint64)) error {
		ack, err := svc.Publish(ctx, log, op.Subject, entry.Block(headers), []byte(op.Body))
		outcome.Text = fmt.Sprintf("published to %s as %s/%d, with the id %s", op.Subject, ack.Stream, ack.Seq, headers[entry.MessageID][0])
		if ack.Duplicate {
			outcome.Entries = 0
			outcome.Text = fmt.Sprintf("nothing was published, because %s/%d has the same id", ack.Stream, ack.Seq)
		}
		return err
	})
	return outcome, err
}

// DropDead handles an api.DropDeadRequest.
func (svc *Service) DropDead(ctx context.Context, op api.DropDeadRequest, report api.Report) (api.Outcome, error) {
	id, _ := geo.ParseCommitLog(op.Log) // the request is valid
	log, isDeadLetters := id.Log.CutDeadLetter()
	letters := geo.Topic(fmt.Sprintf("%s%s.%s.>", geo.DeadLetterPrefix, log, op.Name))
	e, err := svc.Entry(ctx, op.Log, op.Offset)
	otherEntry := err == nil && (!isDeadLetters || !letters.Matches(e.Subject)) // not a dead letter of this group
	if errors.Is(err, api.ErrNotFound) || otherEntry {
		err = fmt.Errorf("%w: group %s has no dead letter at %s/%d; see geomq group dead-letters ls %[2]s", api.ErrNotFound, op.Name, op.Log, op.Offset)
	}
	if err != nil {
		return api.Outcome{}, err
	}
	return svc.Delete(ctx, api.DeleteRequest{
		Log: op.Log, Offsets: geo.RangesOf([]geo.Offset{op.Offset}), Reason: "dead letter dropped", DryRun: op.DryRun,
	}, report)
}
