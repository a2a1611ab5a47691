"""Parse, check, evaluate and edit corosync.conf. This package does no I/O.

parse -> Document -> check, predict_verdict, compute_effects, diff_documents, edit.*
"""
