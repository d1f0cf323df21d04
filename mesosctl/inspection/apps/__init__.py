"""What Marathon's apps and jobs are doing: their state, history and output."""
