package filter

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"
)

// order holds the headers of a test message.
var order = map[string]string{
	"total": "12.50", "items": "3", "limit": "10", "region": "eu", "name": "Ann O'Neil", "paid": "true", "empty": "",
	"Order-Type": "book", "id": "9007199254740993", "other": "9007199254740992", "100%": "x",
}

func headers(name string) (string, bool) { v, there := order[name]; return v, there }

func TestFilterExpressions(t *testing.T) {
	for expression, want := range map[string]bool{
		"total > 5": true, "total > 12.5": false, "total >= 12.5": true, "total<13": true, "total = 1.25e1": true, "5 < total": true,
		"items < limit": true, // compared as numbers
		"id = other":    false, "id > other": true, "id = 9007199254740993": true,
		"region = 'eu'": true, "region <> 'us'": true, "region != 'eu'": false, "region > 'ap'": true, "region > 5": false, "NOT region > 5": false,
		"name = 'Ann O''Neil'": true, `"Order-Type" = 'book'`: true, "ORDER = 'book'": false,
		"total between 12 and 13 and items = 3": true, "items NOT BETWEEN 4 AND 5": true,
		"region in ('us', 'eu')": true, "region not in ('us', 'eu')": false, "items in (1, 2, 3)": true,
		"name like 'Ann%'": true, "name like '_nn%l'": true, "name like 'ann%'": false, "name like '%O%N%l'": true, "name like ''": false, "empty like '%'": true,
		`name not like '%!%%' escape '!'`: true,
		"absent is null":                  true, "absent is not null": false, "empty is null": false, "absent = 1": false, "not absent = 1": false, "absent = 1 or items = 3": true,
		"absent not in (1)": false, "absent not like 'a'": false,
		"paid": true, "not paid": false, "paid = true": true, "paid <> FALSE": true, "region": false, "not region": false, "true": true, "'true' = true": false,
		"items = 1 or items = 3 and region = 'eu'": true, "(items = 1 or items = 3) and region = 'us'": false, "not items = 1 and region = 'eu'": true,
		"items = -3 or items = +3": true,

		"name contains 'n O'": true, "name CONTAINS 'neil'": false, "name not contains '%'": true, "empty contains ''": true,
		"name startswith 'Ann'": true, "name startswith 'nn'": false, "name NOT STARTSWITH 'A_n'": true,
		"name endswith 'O''Neil'": true, "name endswith 'Ann'": false, "name not endswith 'Neil'": false,
		"absent contains ''": false, "absent not contains 'a'": false,
		"contains is null": true, // still a header name
	} {
		f, err := Parse(expression)
		if err != nil {
			t.Errorf("%s: %v", expression, err)
			continue
		}
		if got := f.Matches(headers); got != want {
			t.Errorf("%s is %t", expression, got)
		}
	}
}

func TestErrorsReportPosition(t *testing.T) {
	for expression, want := range map[string]string{
		"":                           "at character 1, at the end: expected a header name",
		"total >":                    "at character 8, at the end: expected a header name, a number, or a string in single quotes",
		"total > five oranges":       `at character 14, at "oranges": expected and, or, or the end`,
		"total > 5 and":              "at character 14, at the end",
		"total > 5x":                 `at character 9, at "5x": invalid number`,
		"name = 'Ann":                `at character 8, at "'Ann": its closing quote is missing`,
		"größe = 5 und a = 1":        `at character 11, at "und a = 1"`,
		"Order-Type = 'book'":        `at character 6, at "-Type = 'book'": invalid number`,
		"a = 1; b = 2":               `at character 6, at "; b = 2": unexpected character`,
		"total":                      "",
		"5":                          "a comparison is missing",
		"(total > 5":                 ") is missing",
		"total in 5":                 "( is missing",
		"total in (5 6)":             ") is missing",
		"total between 5 or 6":       "and is missing",
		"name like Ann":              "expected a pattern in single quotes",
		"name like 'A!' escape '!'":  "ends with an escape character",
		"name like 'A' escape '!!'":  "one character",
		"total is 5":                 "null is missing",
		"total not 5":                "expected in, between, like, contains",
		"name contains Ann":          "expected a string in single quotes",
		"total = in":                 "expected a header name",
		`region = "eu"`:              "put strings in single quotes",
		`region in ('us', "eu")`:     "put strings in single quotes",
		`region between "a" and "f"`: "put strings in single quotes",
		`"" = 1`:                     "empty header name",
		strings.Repeat("a", 5000):    "it has 5000 bytes, 4096 are allowed",
	} {
		_, err := Parse(expression)
		if want == "" && err == nil {
			continue
		}
		if at := (*Error)(nil); !errors.As(err, &at) || want == "" || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", excerpt(expression), err)
		}
	}
}

// FuzzParse checks that an error has a valid position, and that negating a valid expression negates its three-valued
// result.
func FuzzParse(f *testing.F) {
	for _, s := range []string{"total > 5 and not (region in ('a', 'b') or name like 'A!%_%' escape '!')", `"x" is not null`, "a between -1e5 and .5", "a not contains 'b'", "((((", "'", "ä = 'ö'"} {
		f.Add(s, "5", "a")
	}
	f.Fuzz(func(t *testing.T, expression, one, two string) {
		h := func(name string) (string, bool) {
			if len(name)%3 == 0 {
				return "", false
			}
			return map[bool]string{true: one, false: two}[len(name)%3 == 1], true
		}
		parsed, err := Parse(expression)
		if err != nil {
			var at *Error
			if !errors.As(err, &at) || at.At < 1 || at.At > utf8.RuneCountInString(expression)+1 {
				t.Fatalf("%q: %#v", expression, err)
			}
			return
		}
		opposite, err := Parse("not (" + expression + ")")
		if err != nil {
			if len(expression) > maxLength-10 {
				return
			}
			t.Fatalf("%q: its opposite: %v", expression, err)
		}
		if a, b := parsed.cond(h), opposite.cond(h); a+b != yes {
			t.Fatalf("%q is %d, its opposite %d", expression, a, b)
		}
	})
}
