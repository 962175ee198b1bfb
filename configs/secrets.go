package configs

import (
	"bytes"
	"path/filepath"
	"slices"
)

// Secrets lists the files that hold secrets of the configuration in a file: keys, the users file, what
// ${file:…} names, and the configuration itself where a key or password stands in it. Whatever is
// wrong in there is for Load to tell.
func Secrets(path string) (files []string) {
	data, err := readFile(path, maxFile+1)
	if err != nil {
		return nil
	}
	folder := filepath.Dir(path)
	c, d := decode(data, folder)
	for _, secret := range []string{string(c.Gossip.Key), string(c.Alerts.Secret), string(c.Alerts.Webhook)} {
		if secret != "" && bytes.Contains(data, []byte(secret)) && !slices.Contains(files, path) {
			files = append(files, path)
		}
	}
	for _, file := range append(d.files, c.Gossip.KeyFile, c.TLS.Key, c.UsersFile) {
		if file == "" {
			continue
		}
		if !filepath.IsAbs(file) {
			file = filepath.Join(folder, file)
		}
		if !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return files
}
