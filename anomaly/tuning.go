package anomaly

// tuning has the constants that were chosen on recordings; `make tune-detector` varies them. Margins and steps are differences
// of magnitudes, shares are in 1/256, and rates in 1/4096 per reading.
type tuning struct {
	// A signal alerts when it exceeds its record by overRecord, or its usual peak by overUsual.
	overRecord, overUsual [signals]int

	// Both margins grow with the scatter of the peaks, with each doubling of the sensors, and for a young series.
	recordScatter, usualScatter int
	recordSensors, usualSensors int
	recordYoung, usualYoung     int
	wanderYoung                 int // for each octave by which a young series wanders further than it steps

	// Lower bounds of the usual peaks.
	sideBelowOther, meanBelowJitter, meanBelowDeviation, noiseBelowDeviation int
	meanBelowGrain                                                           int

	periodReadings             int // of a mature series, at least
	rise, fall                 int // shares by which the usual peak follows that of a period
	riseMax, fallMax, fallIdle int // steps
	fallYoung, riseWarm        int // shares
	recordFall                 int // share
	scatterFirst               int

	// The share of an excursion that is learned is a half at learnYoung readings of history, or learnSoon since the previous one.
	learnYoung, learnSoon int
	learnFrequent         int // share, if the previous one was within the last hours
	learnMost, recordMost int // steps
	reach                 int // margin over the usual peak at which readings are clipped for learning

	localRate, shortRate, spreadRate int

	hold, holdTime      int // margin of a lasting fault, and the rate of its time limit
	barReadings, habit  int // see Incident
	peakReadings, novel int // see Incident.severity and Detector.compare

	disabled uint16 // signals
}

var tuned = tuning{
	overRecord:    [signals]int{92, 182, 182, 65, 96, 83, 176},
	overUsual:     [signals]int{136, 204, 204, 239, 386, 266, 304},
	recordScatter: 22, usualScatter: 228, recordSensors: 52, usualSensors: 84,
	recordYoung: 372, usualYoung: 263, wanderYoung: 71,
	sideBelowOther: 122, meanBelowJitter: 36, meanBelowDeviation: 175, meanBelowGrain: 650, noiseBelowDeviation: 279,
	periodReadings: 722, rise: 89, fall: 99, riseMax: 65, fallMax: 85, fallIdle: 35,
	fallYoung: 92, riseWarm: 66, recordFall: 12, scatterFirst: 91,
	learnYoung: 135, learnSoon: 56, learnFrequent: 80, learnMost: 407, recordMost: 383, reach: 543,
	localRate: 2171, shortRate: 164, spreadRate: 242,
	hold: 282, holdTime: 8, barReadings: 536, habit: 15, peakReadings: 80, novel: 200,
}

func rate(r int) float64 { return mul(float64(r), 1.0/4096) }
