"""The six steps from bare machines to a running cluster, shared by the console and the command line.

Import from the modules: `workflow.Workflow`, `next_action.main_action`, `state.WorkflowState`.
"""
