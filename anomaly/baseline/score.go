package baseline

// Result is the verdict on the latest row.
type Result struct {
	// Score is finite and not negative. Above 1 it is abnormal; the training rows stay below about 0.7.
	Score float64
	// Clear means that the score is low enough to close an open alert. It is false if the latest row has no values.
	Clear bool
	// Contributions name the sensors behind a score above 1, the greatest share first.
	Contributions []Contribution
}

// Score judges the last row of window, which is in order of time. Only the last Window() rows count. With fewer rows, or
// with missing values (NaN), the detector is less sensitive.
func (m *Model) Score(window [][]float64) Result {
	window = window[max(0, len(window)-m.Window()):]
	if len(window) == 0 {
		return Result{}
	}
	recent := window[max(0, len(window)-m.signalRows()):]
	x := newMatrix(len(recent), len(m.sensors))
	signals(m.sensors, recent, x)
	x = x.tail(max(shortRows, m.longRows))
	e := m.evidence(x)
	if m.streakRows > 0 {
		e[fromStreak] = m.streaks(window)
	}
	worst := m.worst(e)
	result := Result{Score: worst.score, Clear: worst.score < clearScore && countMissing(x.tail(1).data) < x.columns}
	if worst.score > 1 {
		result.Contributions = m.explain(x, e)
	}
	return result
}

// evidence holds the deviations of a window from each source.
type evidence [sourceCount]matrix

func (m *Model) evidence(x matrix) (e evidence) {
	e[fromMean] = m.levels.standardize(x)
	e[fromOthers] = m.levels.residuals(e[fromMean])
	if m.longRows > 0 {
		e[fromChanges] = m.changes.residuals(m.changes.standardize(x.differences()))
	}
	return e
}

// A finding is the score of a sensor in a check.
type finding struct {
	score  float64
	check  check
	sensor int
}

func (m *Model) worst(e evidence) (worst finding) {
	for i, c := range m.checks() {
		for j, l := range m.limits[i] {
			if score := l.score(c.statistic(e[c.source], j)); score > worst.score {
				worst = finding{score, c, j}
			}
		}
	}
	return worst
}
