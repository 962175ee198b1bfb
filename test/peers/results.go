package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// role is the part that a system has in a comparison.
type role int

const (
	subject  role = iota // the geomq binary under test
	peer                 // another product
	baseline             // an earlier geomq binary
)

// A row is a measure. Rows appear in the order of their first results.
type row struct {
	label          string
	decimals       int
	higherIsBetter bool
}

type column struct {
	name string
	role role
}

type cell struct {
	column string
	row    row
}

// results collects the values of all rounds.
type results struct {
	columns []column
	rows    []row
	values  map[cell][]float64
}

func (r *results) addColumn(name string, role role) {
	r.columns = append(r.columns, column{name, role})
}

func (r *results) add(column string, row row, value float64) {
	if !slices.Contains(r.rows, row) {
		r.rows = append(r.rows, row)
	}
	if r.values == nil {
		r.values = map[cell][]float64{}
	}
	key := cell{column, row}
	r.values[key] = append(r.values[key], value)
}

// best returns the best median among the columns with a role, and whether there is one.
func (r *results) best(row row, role role) (float64, bool) {
	var medians []float64
	for _, c := range r.columns {
		if values := r.values[cell{c.name, row}]; c.role == role && len(values) > 0 {
			medians = append(medians, median(values))
		}
	}
	switch {
	case len(medians) == 0:
		return 0, false
	case row.higherIsBetter:
		return slices.Max(medians), true
	default:
		return slices.Min(medians), true
	}
}

// table returns the results in Markdown.
func (r *results) table() string {
	header := []string{"Measure"}
	var ratios []role
	for _, c := range r.columns {
		header = append(header, c.name)
	}
	if r.has(peer) {
		header = append(header, "Ratio")
		ratios = append(ratios, peer)
	}
	if r.has(baseline) {
		header = append(header, "Ratio to the baseline")
		ratios = append(ratios, baseline)
	}

	text := tableLine(header) + strings.Repeat("|---", len(header)) + "|\n"
	for _, row := range r.rows {
		cells := []string{row.label}
		for _, c := range r.columns {
			cells = append(cells, summarize(r.values[cell{c.name, row}], row.decimals))
		}
		for _, other := range ratios {
			cells = append(cells, r.ratio(row, other))
		}
		text += tableLine(cells)
	}
	return text
}

func (r *results) has(role role) bool {
	return slices.ContainsFunc(r.columns, func(c column) bool { return c.role == role })
}

// ratio divides the subject's median by the best median of another role. It is empty unless both have results.
func (r *results) ratio(row row, other role) string {
	own, measured := r.best(row, subject)
	theirs, compared := r.best(row, other)
	if !measured || !compared {
		return ""
	}
	return formatNumber(own/theirs, 2)
}

func tableLine(cells []string) string {
	return "| " + strings.Join(cells, " | ") + " |\n"
}

// summarize returns the median, and the range if there are several values.
func summarize(values []float64, decimals int) string {
	if len(values) == 0 {
		return ""
	}
	middle := formatNumber(median(values), decimals)
	if len(values) == 1 {
		return middle
	}
	return fmt.Sprintf("%s (%s to %s)", middle, formatNumber(slices.Min(values), decimals), formatNumber(slices.Max(values), decimals))
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// formatNumber separates the thousands of a number that is not negative.
func formatNumber(value float64, decimals int) string {
	text := strconv.FormatFloat(value, 'f', decimals, 64)
	whole, _, _ := strings.Cut(text, ".")
	for i := len(whole) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
