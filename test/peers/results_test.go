package main

import "testing"

func TestTableComparesWithTheBetterPeerAndTheBaseline(t *testing.T) {
	var r results
	r.addColumn("geomq", subject)
	r.addColumn("old", baseline)
	r.addColumn("A", peer)
	r.addColumn("B", peer)
	add := func(row row, columns ...[]float64) {
		for i, values := range columns {
			for _, value := range values {
				r.add(r.columns[i].name, row, value)
			}
		}
	}
	add(row{label: "rate", higherIsBetter: true}, []float64{9000, 1000, 1600}, []float64{800}, []float64{1000}, []float64{2000})
	add(row{label: "cost"}, []float64{10, 30}, []float64{40}, []float64{10}, []float64{50})
	add(row{label: "latency", decimals: 1}, []float64{40.6}, []float64{40})
	add(row{label: "no peer"}, []float64{1234567})

	const want = `| Measure | geomq | old | A | B | Ratio | Ratio to the baseline |
|---|---|---|---|---|---|---|
| rate | 1,600 (1,000 to 9,000) | 800 | 1,000 | 2,000 | 0.80 | 2.00 |
| cost | 20 (10 to 30) | 40 | 10 | 50 | 2.00 | 0.50 |
| latency | 40.6 | 40.0 |  |  |  | 1.02 |
| no peer | 1,234,567 |  |  |  |  |  |
`
	if got := r.table(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
