package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/client"
	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo"
)

// maxStdin limits a message read from stdin. The brokers' limit is lower.
const maxStdin = 64 << 20

type pubFlags struct {
	brokerFlags
	headers  []string
	key      string
	count    int
	interval time.Duration
	confirm  int
	at       string
	after    string
	json     bool
}

func newPub(a *app) *cobra.Command {
	var f pubFlags
	cmd := &cobra.Command{
		Use:   "pub SUBJECT [BODY|-]",
		Short: "Publish messages and print their offsets",
		Long: `pub publishes BODY, or stdin for "-", and prints the CommitLog and offset of
each acknowledged message. Each message gets a unique idempotency key
(Nats-Msg-Id) unless --header sets one.

--confirm waits until that many other regions have the message, so that it
survives the loss of this one.

--after and --at delay the messages, if their log has the option "later". Use
"geomq delayed" to list or cancel them.

--key is the ordering key. It becomes the last token of the subject, escaped if
necessary.`,
		Example: `  geomq pub orders.created '{"id":1}'
  geomq pub orders.created --key customer-42 '{"id":1}' --region eu-west
  echo hello | geomq pub orders.created - --header Source:shell
  geomq pub orders.paid '{"id":1}' --confirm 1
  geomq pub orders.unpaid '{"id":1}' --after 30m
  geomq pub orders.created tick --count 100 --interval 100ms`,
		Args: arguments("SUBJECT", "[BODY|-]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := f.config(a, cmd, args)
			if err != nil {
				return err
			}
			return a.publish(cmd.Context(), &f, cfg)
		},
	}
	f.brokerFlags.flags(a, cmd)
	cmd.Flags().StringVar(&f.key, "key", "", "ordering key")
	cmd.Flags().StringArrayVar(&f.headers, "header", nil, "header as `NAME:VALUE`; may be repeated")
	cmd.Flags().IntVar(&f.count, "count", 1, "number of messages")
	cmd.Flags().DurationVar(&f.interval, "interval", 0, "time between messages")
	cmd.Flags().IntVar(&f.confirm, "confirm", 0, "wait until `N` other regions have the message")
	cmd.Flags().StringVar(&f.after, "after", "", "delay the messages by `TIME`, such as 30m or 2d")
	cmd.Flags().StringVar(&f.at, "at", "", "delay the messages until `TIMESTAMP`, such as 2026-12-24T18:00:00Z")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object for each acknowledgement")
	a.completeFirst(cmd, &f.connectionFlags, topicNames)
	return cmd
}

// config validates the flags and arguments before any node is contacted.
func (f *pubFlags) config(a *app, cmd *cobra.Command, args []string) (client.PublishConfig, error) {
	cfg := client.PublishConfig{Subject: args[0], Count: f.count, Interval: f.interval, Confirm: f.confirm}
	if err := client.CheckTopic(args[0]); err != nil {
		return cfg, usagef("%w", err)
	}
	if f.count < 1 || f.interval < 0 || f.confirm < 0 {
		return cfg, usagef("--count must be at least 1, and --interval and --confirm must not be negative")
	}
	if cmd.Flags().Changed("key") {
		cfg.Key = &f.key
	}
	var err error
	if cfg.Terms, err = f.deliveryOptions(); err != nil {
		return cfg, err
	}
	if cfg.Header, err = parseHeaders(f.headers); err != nil {
		return cfg, err
	}
	cfg.Body, err = a.body(args[1:])
	return cfg, err
}

// deliveryOptions parses --at and --after.
func (f *pubFlags) deliveryOptions() (t client.DeliveryOptions, err error) {
	if f.at != "" && f.after != "" {
		return t, usagef("--at and --after are mutually exclusive")
	}
	if f.at != "" {
		if t.At, err = time.Parse(time.RFC3339, f.at); err != nil {
			return t, usagef("--at %q is not a timestamp such as 2026-12-24T18:00:00Z", f.at)
		}
	}
	if f.after != "" {
		after, err := configs.ParseDuration(f.after)
		if err != nil || after <= 0 {
			return t, usagef("--after %q is not a duration such as 30s, 90m or 2d", f.after)
		}
		t.After = time.Duration(after)
	}
	return t, nil
}

// body is the message: the argument, or stdin for "-".
func (a *app) body(args []string) ([]byte, error) {
	if len(args) == 0 {
		return nil, nil
	}
	if args[0] != "-" {
		return []byte(args[0]), nil
	}
	body, err := io.ReadAll(io.LimitReader(a.in, maxStdin+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read the message from stdin: %w", err)
	case len(body) > maxStdin:
		return nil, fmt.Errorf("stdin is larger than %s, which is too large for one message; to publish line by line use: geomq import -", term.Bytes(maxStdin))
	}
	return body, nil
}

func parseHeaders(texts []string) (map[string][]string, error) {
	headers := map[string][]string{}
	for _, text := range texts {
		name, value, ok := strings.Cut(text, ":")
		if !ok || name == "" || strings.ContainsAny(text, "\r\n") {
			return nil, usagef("--header %q is not NAME:VALUE", text)
		}
		headers[name] = append(headers[name], strings.TrimSpace(value))
	}
	return headers, nil
}

func (a *app) publish(ctx context.Context, f *pubFlags, cfg client.PublishConfig) error {
	to, err := f.resolve(ctx, a)
	if err != nil {
		return err
	}
	cfg.URL, cfg.Options = to.url, to.options()
	err = client.Publish(ctx, cfg, func(ack client.Ack) error { return a.showAck(f.json, ack) })
	if why := to.drainedError(); why != nil && errors.Is(err, client.ErrNoLog) {
		return why
	}
	return err
}

func (a *app) showAck(asJSON bool, ack client.Ack) error {
	if asJSON {
		return a.printJSONLine(struct {
			Stream    string  `json:"stream"`
			Offset    uint64  `json:"offset"`
			Subject   string  `json:"subject"`
			MsgID     string  `json:"msg_id"`
			Duplicate bool    `json:"duplicate"`
			RTT       float64 `json:"rtt_seconds"`
			// Only with --confirm.
			Held       []geo.Region `json:"held_by,omitempty"`
			Confirming float64      `json:"confirm_seconds,omitempty"`
		}{ack.Stream, uint64(ack.Offset), ack.Subject, ack.MsgID, ack.Duplicate, ack.RTT.Seconds(), ack.Held, ack.Confirming.Seconds()})
	}
	note := ""
	if ack.Duplicate {
		note = "  (duplicate: same Nats-Msg-Id)"
	}
	if len(ack.Held) > 0 {
		var held []string
		for _, region := range ack.Held {
			held = append(held, string(region))
		}
		note += fmt.Sprintf("  also in %s after %s", strings.Join(held, ", "), term.Duration(ack.Confirming))
	}
	_, err := fmt.Fprintf(a.out, "%s  offset %s  %s  acked in %s%s\n",
		ack.Stream, term.Count(ack.Offset), ack.Subject, term.Duration(ack.RTT), note)
	return err
}
