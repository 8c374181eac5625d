.PHONY: test-onnx
test-onnx: ## export larger scikit-learn models than the committed ones and compare their results with onnxruntime's
	@tools=$$(deploy/tools.sh skl2onnx) && mkdir -p bin && \
	OMP_NUM_THREADS=1 $$tools/python anomaly/onnx/testdata/generate.py --wide bin/onnx-models.zip >bin/onnx-models.log
	ONNX_MODELS=$(abspath bin/onnx-models.zip) $(GO) test -count 1 -run TestResultsMatchONNXRuntime ./anomaly/onnx
