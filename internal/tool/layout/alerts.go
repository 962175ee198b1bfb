package layout

import (
	"errors"
	"fmt"
	"path/filepath"

	"geomq/configs"
)

// The files that hold the secrets of alerts, because the configuration file is readable by all users.
const webhookFile, alertSecretFile = "alerts.webhook", "alerts.secret"

// marshal validates and encodes a configuration, with references to files in place of the secrets of alerts.
func marshal(c *configs.Config, comments map[string]string) ([]byte, error) {
	text, err := c.MarshalBrief(comments)
	if err != nil || c.Alerts.Webhook == "" {
		return text, err
	}
	public := *c
	public.Alerts = configs.Alerts{}
	text, err = public.MarshalBrief(comments)
	text = fmt.Appendf(text, "\nalerts:\n  webhook: ${file:%s}\n", webhookFile)
	if c.Alerts.Format != "" {
		text = fmt.Appendf(text, "  format: %s\n", c.Alerts.Format)
	}
	if c.Alerts.Secret != "" {
		text = fmt.Appendf(text, "  secret: ${file:%s}\n", alertSecretFile)
	}
	return text, err
}

// writeAlertSecrets writes the files that marshal refers to.
func writeAlertSecrets(into string, a configs.Alerts) (err error) {
	for file, secret := range map[string]configs.Secret{webhookFile: a.Webhook, alertSecretFile: a.Secret} {
		if secret != "" {
			err = errors.Join(err, write(filepath.Join(into, file), []byte(string(secret)+"\n"), 0o600))
		}
	}
	return err
}
