package remoting

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// clientHeaders are sends of the Java client and of the Go client, and a request without fields.
var clientHeaders = []string{
	`{"code":310,"extFields":{"a":"orders","b":"paid","c":"TBW102","d":"4","e":"2","f":"0","g":"1798696800000","h":"0",` +
		`"i":"UNIQ_KEY\u00017F0000010B2C\u0002WAIT\u0001true\u0002TAGS\u0001订单\u0002","j":"0","k":"false","m":"false","n":"us-east"},` +
		`"flag":0,"language":"JAVA","opaque":2147483647,"serializeTypeCurrentRPC":"JSON","version":515}`,
	`{"code":10,"language":"GO","version":317,"opaque":7,"flag":2,"remark":"","extFields":{"properties":"KEYS\u0001\"a\\b\/c\"\u0002"}}`,
	`{"code":34,"extFields":{}}`,
}

func TestHeadersOfClientsAreDecodedWithoutReflection(t *testing.T) {
	for _, header := range clientHeaders {
		if !new(Command).scan(header) {
			t.Errorf("the scanner refused %s", header)
		}
	}
}

func TestScannerMatchesEncodingJSON(t *testing.T) {
	fragments := []string{
		"", " ", `"`, `\`, `\n`, `\u`, `\u00e9`, `\ud83d`, `\u+001`, ",", ":", "{", "}", "0", "9", "-", ".5", "null", "\x01", "\xff",
		`"Code":3,`, `"code":4,`, `"extFields":{"z":"1"},`, `"extFields":null,`, `"a":"again",`,
	}
	rapid.Check(t, func(t *rapid.T) {
		original := []byte(rapid.SampledFrom(clientHeaders).Draw(t, "header"))
		fragment := []byte(rapid.SampledFrom(fragments).Draw(t, "fragment"))
		removed := rapid.IntRange(0, 3).Draw(t, "removed")
		for at := range len(original) + 1 {
			header := slices.Concat(original[:at], fragment, original[min(at+removed, len(original)):])
			var got, want Command
			gotErr := got.decodeJSON(header)
			wantErr := json.Unmarshal(header, &want)
			if (gotErr == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s:\n got %+v, %v\nwant %+v, %v", header, got, gotErr, want, wantErr)
			}
		}
	})
}
