package term

import (
	"strings"
)

// gap separates two columns.
const gap = "  "

// Column is one column of a Table.
type Column struct {
	Title string
	// Right aligns the cells to the right.
	Right bool
	// DropPriority selects the columns to drop if the table is too wide, highest first. A column with 0 is never
	// dropped.
	DropPriority int
}

// Cell is a text with a style.
type Cell struct {
	Text  string
	Style Style
}

// Text is a Cell without a style.
func Text(text string) Cell { return Cell{Text: text} }

// Table is a header and rows.
type Table struct {
	columns []Column
	rows    [][]Cell
}

// NewTable returns an empty Table.
func NewTable(columns ...Column) *Table { return &Table{columns: columns} }

// Row adds a row.
func (t *Table) Row(cells ...Cell) {
	row := make([]Cell, len(t.columns))
	for i, c := range cells[:min(len(cells), len(row))] {
		row[i] = Cell{Text: Clean(c.Text), Style: c.Style}
	}
	t.rows = append(t.rows, row)
}

// Len is the number of rows.
func (t *Table) Len() int { return len(t.rows) }

// Lines renders the table for out.
func (t *Table) Lines(out Output) []string {
	widths := t.widths()
	shown, dropped := t.fit(widths, out.Width())
	lines := make([]string, 0, len(t.rows)+2)
	lines = append(lines, t.line(out, shown, widths, t.head()))
	for _, row := range t.rows {
		lines = append(lines, t.line(out, shown, widths, row))
	}
	if len(dropped) > 0 {
		lines = append(lines, out.Paint(Faint, "(too narrow for "+strings.Join(dropped, ", ")+")"))
	}
	for i := range lines {
		lines[i] = Cut(lines[i], out.Width())
	}
	return lines
}

func (t *Table) head() []Cell {
	row := make([]Cell, len(t.columns))
	for i, c := range t.columns {
		row[i] = Cell{Text: c.Title, Style: Faint}
	}
	return row
}

func (t *Table) widths() []int {
	widths := make([]int, len(t.columns))
	for i, c := range t.columns {
		widths[i] = Length(c.Title)
		for _, row := range t.rows {
			widths[i] = max(widths[i], Length(row[i].Text))
		}
	}
	return widths
}

// fit returns the indexes of the columns to show and the titles of the dropped ones.
func (t *Table) fit(widths []int, limit int) (shown []int, dropped []string) {
	for i := range t.columns {
		shown = append(shown, i)
	}
	for limit > 0 && total(shown, widths) > limit {
		at := t.nextToDrop(shown)
		if at < 0 {
			break
		}
		dropped = append(dropped, t.columns[shown[at]].Title)
		shown = append(shown[:at], shown[at+1:]...)
	}
	return shown, dropped
}

func total(shown, widths []int) int {
	sum := 0
	for _, i := range shown {
		sum += widths[i] + len(gap)
	}
	return sum - len(gap)
}

// nextToDrop returns the position in shown of the next column to drop, or -1 if none may be dropped.
func (t *Table) nextToDrop(shown []int) int {
	at, highest := -1, 0
	for pos, i := range shown {
		if s := t.columns[i].DropPriority; s > 0 && s >= highest {
			at, highest = pos, s
		}
	}
	return at
}

func (t *Table) line(out Output, shown, widths []int, row []Cell) string {
	var b strings.Builder
	for pos, i := range shown {
		if pos > 0 {
			b.WriteString(gap)
		}
		cell := row[i]
		space := strings.Repeat(" ", widths[i]-Length(cell.Text))
		switch {
		case t.columns[i].Right:
			b.WriteString(space + out.Paint(cell.Style, cell.Text))
		case pos == len(shown)-1:
			b.WriteString(out.Paint(cell.Style, cell.Text))
		default:
			b.WriteString(out.Paint(cell.Style, cell.Text) + space)
		}
	}
	return strings.TrimRight(b.String(), " ")
}
